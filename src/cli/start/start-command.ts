import type { ClusterConfig, NodeConfig } from '../../platform/config/cluster-config.ts';
import { ID_VARIABLE } from '../../platform/config/environment.ts';
import { nodeOf } from '../../platform/config/load-config.ts';
import { shareOfLimits } from '../../platform/config/processes.ts';
import type { LogLevel } from '../../platform/system/pino-logger.ts';
import { localConfig } from '../cluster-file.ts';
import { EXIT } from '../exit-codes.ts';
import { type RunNode, runNodeProcess } from './node-process.ts';
import { planStart } from './start-plan.ts';
import { hasLostSupervisor, isSupervised } from './stop-signals.ts';
import { supervise } from './supervisor.ts';

export interface StartOptions {
  /** Default: that of {@link localConfig}. */
  readonly config?: string;
  /** Default: the one in the environment, or else every node of the file that is on this machine. */
  readonly node?: string;
  /** Default: `info` for a single entry (a service), `warn` for several, which share a terminal. */
  readonly logLevel?: LogLevel;
}

/** Runs until stopped. Errors: FatalError; for an invalid file, before anything is started. */
export async function start(
  { config: file, node = process.env[ID_VARIABLE], logLevel }: StartOptions,
  runNode: RunNode,
): Promise<number> {
  // For a child process, the environment has its entry, and `node` is the process within it.
  if (isSupervised()) {
    const { config } = localConfig(file);
    return runOne(config, nodeOf(config, node ?? ''), logLevel, runNode);
  }
  // An orphan would otherwise become the supervisor of its machine, and lock out the next `quorate start`.
  if (await hasLostSupervisor()) return EXIT.ok;
  const { config, nodes, isService } = await planStart(file, node);
  const [only, ...others] = nodes;
  if (isService && only !== undefined && others.length === 0) return runOne(config, only, logLevel, runNode);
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
