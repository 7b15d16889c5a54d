/** The text of docs/tour.md, on a cluster of its own at free ports. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { stepsOf } from '../../tidy/document-rules.ts';
import { projectFile } from '../../tidy/project-files.ts';
import { install, PAGE_MS, paste } from '../support/pasted-commands.ts';

const NAMED_PORTS = [1, 2, 3, 4, 5, 6].flatMap((node) => [`808${node}`, `908${node}`]);

it('shows a hint, its handoff, a read repair and a join, as the tour says', { timeout: PAGE_MS }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-tour-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  install(folder);
  const ports = await freePorts(NAMED_PORTS.length);
  const atFreePorts = (text: string) =>
    text.replace(/\b[89]08[1-6]\b/g, (port) => `${ports[NAMED_PORTS.indexOf(port)]}`);
  const { commands } = stepsOf(atFreePorts(projectFile('docs/tour.md').text));

  // The first block writes the cluster file, whose ports must change before a node starts.
  await paste(commands.slice(0, 1), folder);
  const file = join(folder, 'tour', 'cluster.yaml');
  writeFileSync(file, atFreePorts(readFileSync(file, 'utf8')));

  // As in the reader's shell, a pipe has the exit code of its last command.
  await paste([{ code: 'cd tour; set +o pipefail' }, ...commands.slice(1)], folder);
  expect(existsSync(file)).toBe(false);
});
