import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { type ClusterConfig, type NodeConfig, PATHS_OF_VARIABLES } from '../../config/cluster-config.ts';
import { ID_VARIABLE, unknownVariables } from '../../config/environment.ts';
import { nodeOf } from '../../config/load-config.ts';
import { shareOfLimits } from '../../config/processes.ts';
import { FatalError } from '../../errors.ts';
import type { LogLevel } from '../../system/pino-logger.ts';
import { localConfig } from '../cluster-file.ts';
import { localNodes } from '../local-nodes.ts';
import { ownCommand, say, sayNonBlocking } from '../terminal.ts';
import { type RunNode, runNodeProcess } from './node-process.ts';
import { isSupervised } from './stop-signals.ts';
import { supervise } from './supervisor.ts';

export interface StartOptions {
  /** Default: that of {@link localConfig}. */
  readonly config?: string;
  /** Default: the one in the environment, or else every node of the file that is on this machine. */
  readonly node?: string;
  /** Default: `info` for a single entry (a service), `warn` for several, which share a terminal. */
  readonly logLevel?: LogLevel;
}

/** Runs until stopped. Errors: {@link FatalError}; for an invalid file, before anything is started. */
export async function start(
  { config: file, node = process.env[ID_VARIABLE], logLevel }: StartOptions,
  runNode: RunNode,
): Promise<number> {
  // For a child process, the environment has its entry, and `node` is the process within it.
  const { config, isPackaged } = isSupervised() ? localConfig(file) : localConfig(file, node);
  if (isSupervised()) return runOne(config, nodeOf(config, node ?? ''), logLevel, runNode);
  for (const name of unknownVariables(process.env, PATHS_OF_VARIABLES))
    sayNonBlocking(`${name} is not a setting, and is ignored`);
  if (isPackaged) {
    say('no cluster.yaml here: using the packaged one, three nodes on this machine with their data in ./data');
    say(`\`${ownCommand()} init\` writes a cluster.yaml of your own`);
  }
  const here = node === undefined ? await localNodes(config.nodes) : nodesNamed(config, node);
  // A single entry is treated as a service: its clients can switch to other machines.
  const isService = node !== undefined || (countEntries(here) === 1 && countEntries(config.nodes) > 1);
  const [only, ...others] = here;
  if (isService && only !== undefined && others.length === 0) return runOne(config, only, logLevel, runNode);
  const nodes = here.length === 0 ? config.nodes : here;
  for (const { id, data, group } of nodes) if (group?.id === id) requireSameDisk(data);
  return supervise({ ...config, nodes }, { file, logLevel: logLevel ?? (isService ? 'info' : 'warn') });
}

function runOne(
  config: ClusterConfig,
  { id, group }: NodeConfig,
  logLevel: LogLevel = 'info',
  runNode: RunNode,
): Promise<number> {
  const { limits, timeouts } = config;
  if (group !== undefined)
    return runNodeProcess({ ...config, limits: shareOfLimits(limits, group.processes) }, id, logLevel, runNode);
  // The nodes of a supervisor stop together, so there is no other node to which clients could switch during the notice.
  const own = isSupervised() ? { ...config, timeouts: { ...timeouts, drainNoticeMs: 0 } } : config;
  return runNodeProcess(own, id, logLevel, runNode);
}

/** The node with that id, or all processes of the entry. Errors: {@link FatalError} if there is none. */
function nodesNamed(config: ClusterConfig, name: string): readonly NodeConfig[] {
  const processes = config.nodes.filter(({ group }) => group?.id === name);
  return processes.length === 0 ? [nodeOf(config, name)] : processes;
}

/** The other processes' folders are next to this one. Errors: {@link FatalError} (2) if that is another disk. */
function requireSameDisk(data: string): void {
  const disk = statSync(data, { throwIfNoEntry: false })?.dev;
  if (disk === undefined || disk === statSync(dirname(data)).dev) return;
  throw new FatalError(
    `${data} is a disk of its own, and the folders of the other processes would be on another one: name a folder on that disk as \`data\`, and move what is there into it`,
    2,
  );
}

const countEntries = (nodes: readonly NodeConfig[]): number =>
  new Set(nodes.map(({ id, group }) => group?.id ?? id)).size;
