/** The folder of a continuous backup has `follower.json`, and a folder for each node with its numbered chains. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { z } from 'zod';
import { FatalError } from '../../../platform/contracts/errors.ts';
import { leftoversOf, writeAtomically } from '../../../storage/atomic-file.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { namesIn } from '../../../storage/disk.ts';
import { isLockFile } from '../../../storage/folder-lock.ts';
import { damagedBackup, named } from '../backup-reader.ts';
import { PRIVATE_FILE } from './chain-files.ts';
import { ChainSummary } from './chain-summary.ts';

/** Of all files in the folder, except the bases. Format 2 adds `keepMs`, and blocks with timestamps. */
export const FOLLOWER_FORMAT = 2;
const DESCRIPTION = z.object({
  format: z.int(),
  follower: z.string(),
  cluster: z.string(),
  keepMs: z.number().positive().optional(),
});
const CHAIN_DIGITS = 6;
const CHAIN_NAME = /^\d{6}$/;

export type Description = z.infer<typeof DESCRIPTION>;

const descriptionFile = (folder: string): string => join(folder, 'follower.json');

export const isFollowerFolder = (folder: string): boolean => existsSync(descriptionFile(folder));

/** Errors: FatalError (2), if it is no such folder, or of a later release; FatalError, if it is damaged. */
export async function describeFolder(folder: string): Promise<Description> {
  if (!isFollowerFolder(folder))
    throw new FatalError(`${folder}: expected a folder that \`quorate backup --follow\` created`, 2);
  const file = descriptionFile(folder);
  const text = await readFile(file, 'utf8').catch((error: unknown) => Promise.reject(named(folder, error)));
  const description = DESCRIPTION.safeParse(parsed(text)).data;
  if (description === undefined) throw damagedBackup(file, 'expected JSON with format, follower and cluster');
  if (description.format <= FOLLOWER_FORMAT) return description;
  throw new FatalError(`${folder} has format ${description.format}: expected a later release of Quorate`, 2);
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Undefined if the folder is new. Writes nothing. Errors: FatalError (2), unless it is new or follows this cluster. */
export async function descriptionFor(folder: string, cluster: string): Promise<Description | undefined> {
  if (isFollowerFolder(folder)) {
    const description = await describeFolder(folder);
    if (description.cluster === cluster) return description;
    throw new FatalError(`${folder} follows another cluster: expected a new folder, also after a restore`, 2);
  }
  const leftovers = await leftoversOf(descriptionFile(folder));
  const other = (await namesIn(folder)).find((name) => !isLockFile(name) && !leftovers.includes(join(folder, name)));
  if (other === undefined) return undefined;
  throw new FatalError(`${folder} has ${other}: expected an empty folder, or that of a follower`, 2);
}

export const writeDescription = (folder: string, description: Description): Promise<void> =>
  writeAtomically(descriptionFile(folder), PRIVATE_FILE, (append) => append(`${JSON.stringify(description)}\n`));

/** These may be the folders of nodes. Operators keep other things there too. */
export const nodesIn = async (folder: string): Promise<readonly string[]> =>
  (await namesIn(folder)).filter((name) => !name.startsWith('.'));

/** The folders of a node's chains, the oldest first. */
export const chainsIn = async (nodeFolder: string): Promise<readonly string[]> =>
  (await namesIn(nodeFolder)).filter((name) => CHAIN_NAME.test(name)).map((name) => join(nodeFolder, name));

/** Its number is above that of `earlier` too, which an operator may have moved away. */
export async function nextChainIn(nodeFolder: string, earlier = ''): Promise<string> {
  const numbers = [earlier, ...(await chainsIn(nodeFolder))].map((chain) => Number(basename(chain)));
  return join(nodeFolder, String(Math.max(...numbers) + 1).padStart(CHAIN_DIGITS, '0'));
}

export interface NodeChain {
  readonly node: string;
  readonly summary: ChainSummary;
}

/** Only a node's last chains grow, or have its newest moment. The others may be thousands, and are checked less often. */
const GROWING_CHAINS = 2;
const RECHECK_MS = 60_000;

/** Reads the chains of a folder again and again, each time only what is new. */
export class FolderReader {
  private summaries = new Map<string, ChainSummary>();

  constructor(
    readonly folder: string,
    readonly checksum32: Checksum32,
  ) {}

  /** The chains of each node are in order. The next call changes their summaries. Errors: FatalError. */
  async read(): Promise<{ readonly description: Description; readonly chains: readonly NodeChain[] }> {
    const { folder, checksum32 } = this;
    const description = await describeFolder(folder);
    const chains: NodeChain[] = [];
    try {
      for (const node of await nodesIn(folder)) {
        const all = await chainsIn(join(folder, node));
        for (const [index, chain] of all.entries()) {
          const summary = this.summaries.get(chain) ?? new ChainSummary(chain, checksum32);
          const isDue = index >= all.length - GROWING_CHAINS || performance.now() > summary.refreshedMs + RECHECK_MS;
          chains.push({ node, summary: isDue ? await summary.refresh() : summary });
        }
      }
    } catch (error) {
      throw named(folder, error);
    }
    this.summaries = new Map(chains.map(({ summary }) => [summary.folder, summary]));
    return { description, chains };
  }
}

/** False for a chain that an operator has moved to a folder of another name, and for anything that is no chain. */
export const isOfItsNode = ({ node, summary }: NodeChain): boolean =>
  summary.outline?.state.members.some(({ id }) => id === node) === true;
