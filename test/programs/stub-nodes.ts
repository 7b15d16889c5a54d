/**
 * The whole command line with nodes that do nothing but behave: STUB_NODES maps a node's id to how. The supervisor
 * starts this same program for its children, so the tests see real processes, signals and exit codes.
 */

import { setSignalDefaults } from '../../src/cli/process-signals.ts';
import { runCli } from '../../src/cli/run-cli.ts';
import { invariant } from '../../src/core/invariant.ts';
import type { ClusterConfig } from '../../src/platform/config/cluster-config.ts';
import { nodeOf } from '../../src/platform/config/load-config.ts';
import { FatalError } from '../../src/platform/contracts/errors.ts';
import type { ProcessMessage } from '../../src/server/serving/supervised-process.ts';
import { lockFolder } from '../../src/storage/folder-lock.ts';

/**
 * `fatal`, `fails`, `broken`, `rejects` fail at once; `stuck` never finishes stopping; `serves` has its supervisor open
 * the address of the machine; `locks` holds its data folder; the default drains when told to.
 */
export type StubBehaviour = 'drains' | 'fatal' | 'fails' | 'broken' | 'rejects' | 'stuck' | 'serves' | 'locks';

const behaviours: Readonly<Record<string, StubBehaviour>> = JSON.parse(process.env.STUB_NODES ?? '{}');

async function runNode(config: ClusterConfig, id: string, logLevel: string): Promise<{ stop(): Promise<void> }> {
  const behaviour = behaviours[id] ?? 'drains';
  if (behaviour === 'fatal') throw new FatalError(`${id}: the data folder is of another cluster`, 2);
  if (behaviour === 'fails') throw new FatalError(`${id}: the port is taken`);
  if (behaviour === 'locks') await lockFolder(nodeOf(config, id).data);
  const alive = setInterval(() => undefined, 1000);
  if (behaviour === 'broken') setImmediate(() => invariant(false, `${id} has a broken invariant`));
  if (behaviour === 'rejects') void Promise.reject(new FatalError(`${id}: the disk failed`, 3));
  const state: ProcessMessage = { kind: 'state', isReady: true, hasQuorum: true, isFull: false, open: 0 };
  if (behaviour === 'serves') process.send?.(state);
  const { drainNoticeMs } = config.timeouts;
  const facts = `pid ${process.pid} data ${nodeOf(config, id).data} log ${logLevel} notice ${drainNoticeMs} memtable ${config.limits.memtableBytes}`;
  process.stdout.write(`ready ${id} ${facts}\n`);
  return {
    stop: async () => {
      if (behaviour === 'stuck') await new Promise(() => undefined);
      clearInterval(alive);
      process.stdout.write(`drained ${id}\n`);
    },
  };
}

setSignalDefaults();
process.exit(await runCli(process.argv.slice(2), { runNode, version: '0.0.0-stub' }));
