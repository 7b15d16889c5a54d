/**
 * Runs this program again in mount and PID namespaces of its own. No other process sees its mounts. However it ends,
 * the kernel kills its children and unmounts all that it has mounted.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const UNSHARE = ['--mount', '--propagation', 'private', '--pid', '--mount-proc', '--kill-child'];
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

const mountNamespace = (): string => readlinkSync('/proc/self/ns/mnt');

export function canCreateNamespaces(): boolean {
  return spawnSync('unshare', [...UNSHARE, 'true']).status === 0;
}

export function isInOwnNamespaces(): boolean {
  const outer = process.env.OUTER_MOUNT_NAMESPACE;
  return outer !== undefined && outer !== mountNamespace();
}

/** Resolves with the exit code. Temporary files are removed if a signal interrupts the run. */
export async function rerunInOwnNamespaces(): Promise<number> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-'));
  const env = { ...process.env, OUTER_MOUNT_NAMESPACE: mountNamespace(), TMPDIR: folder };
  const child = spawn('unshare', [...UNSHARE, process.execPath, ...process.argv.slice(1)], { env, stdio: 'inherit' });
  for (const signal of SIGNALS) process.once(signal, () => child.kill('SIGKILL'));
  await once(child, 'close');
  if (child.killed || readdirSync(folder).length === 0) rmSync(folder, { recursive: true, maxRetries: 10 });
  return child.exitCode ?? 1;
}
