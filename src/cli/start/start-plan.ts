import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { type ClusterConfig, type NodeConfig, PATHS_OF_VARIABLES } from '../../platform/config/cluster-config.ts';
import { unknownVariables } from '../../platform/config/environment.ts';
import { nodeOf } from '../../platform/config/load-config.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { localConfig } from '../cluster-file.ts';
import { localNodes } from '../local-nodes.ts';
import { ownCommand, say, sayNonBlocking } from '../terminal.ts';

export interface StartPlan {
  readonly config: ClusterConfig;
  /** The nodes to run on this machine. */
  readonly nodes: readonly NodeConfig[];
  /** A single entry is treated as a service: its clients can switch to other machines. */
  readonly isService: boolean;
}

/**
 * Loads the configuration, and selects the nodes that `start` runs and `config check` checks. Prints its warnings, and
 * changes nothing. Errors: {@link FatalError} (2).
 */
export async function planStart(file: string | undefined, node: string | undefined): Promise<StartPlan> {
  const { config, isPackaged } = localConfig(file, node, (warning) => sayNonBlocking(`warning: ${warning}`));
  for (const name of unknownVariables(process.env, PATHS_OF_VARIABLES))
    sayNonBlocking(`${name} is not a setting, and is ignored`);
  if (isPackaged) {
    say('no cluster.yaml here: using the packaged one, three nodes on this machine with their data in ./data');
    say(`\`${ownCommand()} init\` writes a cluster.yaml of your own`);
  }
  const here = node === undefined ? await localNodes(config.nodes) : nodesNamed(config, node);
  const isService = node !== undefined || (countEntries(here) === 1 && countEntries(config.nodes) > 1);
  const nodes = here.length === 0 ? config.nodes : here;
  if (nodes.length > 1) for (const { id, data, group } of nodes) if (group?.id === id) requireSameDisk(data);
  return { config, nodes, isService };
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
