import { existsSync } from 'node:fs';
import { type ClusterConfig, type NodeConfig, PATHS_OF_VARIABLES } from '../../platform/config/cluster-config.ts';
import { creationProblem } from '../../platform/config/config-checks.ts';
import { effectiveSettings } from '../../platform/config/effective-settings.ts';
import { ID_VARIABLE, INLINE_SECRET, variableOf } from '../../platform/config/environment.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Logger } from '../../platform/contracts/ports.ts';
import { EXPOSED_SECRET, isExposed, readClusterSecret } from '../../platform/system/cluster-secret.ts';
import { certificateInFiles } from '../../platform/system/node-certificate.ts';
import { systemClock } from '../../platform/system/system-clock.ts';
import { EXIT } from '../exit-codes.ts';
import { print, say, sayLogLine } from '../terminal.ts';
import type { StartOptions } from './start-command.ts';
import { planStart } from './start-plan.ts';

/**
 * Makes the checks of `start` that need neither a port nor the contents of a data folder, and prints the effective
 * settings. Errors: {@link FatalError} (2), the same as those of `start`.
 */
export async function checkConfig({ config: file, node = process.env[ID_VARIABLE] }: StartOptions): Promise<number> {
  const { config, nodes } = await planStart(file, node);
  await checkCredentials(config);
  checkCreation(config, nodes);
  const variables = [...PATHS_OF_VARIABLES.map(variableOf), INLINE_SECRET].filter((name) => process.env[name]);
  const lines = [
    `# Runs here: ${nodes.map(({ id }) => id).join(', ')}\n`,
    variables.length === 0 ? '' : `# Set in the environment: ${variables.join(', ')}\n`,
    effectiveSettings(config, process.env),
  ];
  await print(lines.join(''));
  return EXIT.ok;
}

async function checkCredentials({ secret, tls }: ClusterConfig): Promise<void> {
  if (secret === undefined) return;
  readClusterSecret(secret);
  if (isExposed(secret)) say(`${EXPOSED_SECRET} ${secret}`);
  if (typeof tls !== 'object') return;
  const logger: Logger = { debug: sayLogLine, info: sayLogLine, warn: sayLogLine, error: sayLogLine };
  await certificateInFiles(tls, { clock: systemClock, logger })();
}

/** A file may list too few nodes to create a cluster. That is certain to fail only if all of them are new. */
function checkCreation({ join, replication, nodes }: ClusterConfig, here: readonly NodeConfig[]): void {
  const problem = join.length === 0 ? creationProblem(replication.n, nodes) : undefined;
  if (problem === undefined) return;
  if (here.length === nodes.length && !nodes.some(({ data }) => existsSync(data)))
    throw new FatalError(problem, EXIT.usage);
  say(`valid only for a cluster that exists, because ${problem}`);
}
