/**
 * Interrupts kubernetes-restore.sh at each of its steps. It runs over a hundred times, so a copy stands in for
 * `quorate restore`, and a word for each table. kubernetes-scripts.test.ts has the real program.
 */
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { isUnfinished } from '../../../src/storage/state/state-folders.ts';

const top = mkdtempSync(join(tmpdir(), 'quorate-interrupted-'));
afterAll(() => rmSync(top, { recursive: true }));

const NODES = ['quorate-0', 'quorate-1'];
const BACKUP = '2027-01-01T03-00-00';

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o755 });
}

/** Numbers the calls of the programs in FAULTY. Call FAULT_AT does nothing, and exits with FAULT_CODE, or runs FAULT_SCRIPT first. */
const faulty = (name: string, real: string) => `#!/bin/sh
case " $FAULTY " in *" ${name} "*)
  number=1
  until (set -C; echo "${name} $*" > "$KUBERNETES/calls/$number") 2> /dev/null; do number=$((number + 1)); done
  [ $number != "$FAULT_AT" ] || eval "\${FAULT_SCRIPT:-exit $FAULT_CODE}"
esac
exec ${real} "$@"
`;
write(
  join(top, 'bin', 'kubectl'),
  faulty('kubectl', `'${process.execPath}' '${resolve('test/support/fake-kubectl.mjs')}'`),
);
for (const name of ['mv', 'rm', 'mkdir'])
  write(
    join(top, 'bin', name),
    faulty(
      name,
      execFileSync('sh', ['-c', `command -v ${name}`])
        .toString()
        .trim(),
    ),
  );
write(join(top, 'bin', 'quorate'), '#!/bin/sh\nfor to; do :; done\ncp -R "$(dirname "$2")" "$to"\n');
// The real one would write the whole machine's cache to disk.
write(join(top, 'bin', 'sync'), '#!/bin/sh\n');

interface Fault {
  readonly programs: string;
  readonly at: number;
  readonly code: number;
  readonly script?: string;
}

/** The claims of a stopped cluster, and a backup. */
class Claims {
  private readonly folder = mkdtempSync(join(top, 'cluster-'));

  constructor() {
    write(join(this.folder, 'state.json'), JSON.stringify({ replicas: 0, pods: [] }));
    for (const node of NODES) {
      for (const file of ['state/state.mdb', 'log/segment']) write(this.pathOf(node, file), 'old');
      write(join(this.folder, 'claims', 'quorate-backups', BACKUP, node, 'state', 'state.mdb'), 'new');
    }
  }

  /** `calls` is the number of calls of the faulty programs. */
  restore(fault?: Fault): Promise<{ isDone: boolean; stderr: string; calls: number }> {
    const calls = join(this.folder, 'calls');
    mkdirSync(calls, { recursive: true });
    const faults = {
      FAULTY: fault?.programs,
      FAULT_AT: `${fault?.at}`,
      FAULT_CODE: `${fault?.code}`,
      FAULT_SCRIPT: fault?.script,
    };
    const env = { ...process.env, ...faults, KUBERNETES: this.folder, PATH: `${top}/bin:${process.env.PATH}` };
    return new Promise((done) =>
      execFile('sh', ['deploy/kubernetes-restore.sh', '--overwrite'], { env }, (error, _, stderr) =>
        done({ isDone: error === null, stderr, calls: readdirSync(calls).length }),
      ),
    );
  }

  /** The data that a node's folder has completely, and whether the node would start on it. */
  async held(node: string): Promise<{ data: 'old' | 'new' | 'none'; starts: boolean }> {
    const has = (file: string, text: string) =>
      existsSync(this.pathOf(node, file)) && readFileSync(this.pathOf(node, file), 'utf8') === text;
    const starts = !(await isUnfinished(this.pathOf(node)));
    const hasOld = (file: string) => has(file, 'old') || (!starts && has(file.replace('/', '.old/'), 'old'));
    if (has('state/state.mdb', 'new') && !has('log/segment', 'old')) return { data: 'new', starts };
    return { data: hasOld('state/state.mdb') && hasOld('log/segment') ? 'old' : 'none', starts };
  }

  /** All that a second run can find. */
  listing(): string[] {
    const paths = readdirSync(this.folder, { recursive: true, encoding: 'utf8' });
    return paths.filter((path) => /^(claims|helpers)\//.test(path)).sort();
  }

  private pathOf(node: string, file = ''): string {
    return join(this.folder, 'claims', `data-${node}`, node, file);
  }
}

const RESTORED = NODES.map(() => ({ data: 'new', starts: true }));
const resumed = new Set<string>();

async function interrupt(fault: Fault): Promise<void> {
  const claims = new Claims();
  const { isDone, stderr } = await claims.restore(fault);
  const held = await Promise.all(NODES.map((node) => claims.held(node)));
  const context = `${JSON.stringify({ fault, held })}\n${stderr}`;
  if (isDone) expect(held, context).toEqual(RESTORED);
  expect(
    held.map(({ data }) => data),
    context,
  ).not.toContain('none');
  const clusters = new Set(held.filter(({ starts }) => starts).map(({ data }) => data));
  expect(clusters.size, context).toBeLessThan(2);
  for (const [index, { data, starts }] of held.entries()) {
    if (held.every((one) => one.starts && one.data === data)) break;
    const words = `${data === 'old' ? 'the old' : 'restored'} data of ${NODES[index]}`;
    expect(stderr, context).toContain(`holds ${words}${starts ? '' : ', which refuses to start'}\n`);
  }

  const listing = claims.listing().join();
  if (resumed.has(listing)) return;
  resumed.add(listing);
  expect(await claims.restore(), context).toMatchObject({ isDone: true });
  expect(await Promise.all(NODES.map((node) => claims.held(node))), context).toEqual(RESTORED);
  expect(claims.listing().join(), context).not.toMatch(/\.old|\.restoring|restored|helpers/);
}

it.concurrent.each([
  ['kubectl', 1],
  ['kubectl', 0],
  ['mv rm mkdir', 1],
])(
  'if any call of %s does nothing and exits with %i, each claim has the old data or the new, and a second run finishes',
  async (programs, code) => {
    const { isDone, stderr, calls } = await new Claims().restore({ programs, at: 0, code });
    expect(isDone, stderr).toBe(true);
    expect(calls).toBeGreaterThan(20);
    for (let at = 1; at <= calls; at++) await interrupt({ programs, at, code });
  },
  900_000,
);

it('if another run removes the copies before any of the last steps, no claim loses its data', async () => {
  const { calls } = await new Claims().restore({ programs: 'kubectl', at: 0, code: 0 });
  const script = 'rm -rf "$KUBERNETES"/claims/data-*/.restoring/*';
  for (let at = calls - 8; at <= calls; at++) {
    const claims = new Claims();
    const { isDone, stderr } = await claims.restore({ programs: 'kubectl', at, code: 0, script });
    const held = await Promise.all(NODES.map((node) => claims.held(node)));
    if (isDone) expect(held, stderr).toEqual(RESTORED);
    for (const { data } of held) expect(data, stderr).not.toBe('none');
  }
});
