/** The folder of a continuous backup has `follower.json`, and a folder for each node with its numbered chains. */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { damagedBackup } from '../../features/backups/backup-reader.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { leftoversOf, writeAtomically } from '../../storage/atomic-file.ts';
import { namesIn } from '../../storage/disk.ts';
import { isLockFile } from '../../storage/folder-lock.ts';
import { EXIT } from '../exit-codes.ts';
import { PRIVATE_FILE } from './chain-files.ts';

/** Of all files in the folder, except the bases. */
const FORMAT = 1;
const DESCRIPTION = z.object({ format: z.int(), follower: z.string(), cluster: z.string() });
const CHAIN_DIGITS = 6;

type Description = z.infer<typeof DESCRIPTION>;

const descriptionFile = (folder: string): string => join(folder, 'follower.json');

export const isFollowerFolder = (folder: string): boolean => existsSync(descriptionFile(folder));

/** Errors: FatalError (2), if it is no such folder, or of a later release; FatalError, if it is damaged. */
export async function describeFolder(folder: string): Promise<Description> {
  if (!isFollowerFolder(folder))
    throw new FatalError(`${folder}: expected a folder that \`quorate backup --follow\` created`, EXIT.usage);
  const file = descriptionFile(folder);
  const text = await readFile(file, 'utf8');
  const description = DESCRIPTION.safeParse(parsed(text)).data;
  if (description === undefined) throw damagedBackup(file, 'expected JSON with format, follower and cluster');
  if (description.format === FORMAT) return description;
  throw new FatalError(`${folder} has format ${description.format}: expected a later release of Quorate`, EXIT.usage);
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns the follower's id. Errors: FatalError (2), unless the folder is empty or follows this cluster. */
export async function claimFolder(folder: string, cluster: string): Promise<string> {
  const file = descriptionFile(folder);
  if (!isFollowerFolder(folder)) {
    const leftovers = await leftoversOf(file);
    const other = (await namesIn(folder)).find((name) => !isLockFile(name) && !leftovers.includes(join(folder, name)));
    if (other !== undefined)
      throw new FatalError(`${folder} has ${other}: expected an empty folder, or that of a follower`, EXIT.usage);
    const description: Description = { format: FORMAT, follower: randomUUID(), cluster };
    await writeAtomically(file, PRIVATE_FILE, (append) => append(`${JSON.stringify(description)}\n`));
  }
  const description = await describeFolder(folder);
  if (description.cluster === cluster) return description.follower;
  throw new FatalError(`${folder} follows another cluster: expected a new folder, also after a restore`, EXIT.usage);
}

export async function nodesIn(folder: string): Promise<readonly string[]> {
  const entries = await readdir(folder, { withFileTypes: true });
  const isOfNode = (name: string): boolean => !name.startsWith('.') && name !== 'lost+found';
  return entries.flatMap((entry) => (entry.isDirectory() && isOfNode(entry.name) ? entry.name : []));
}

/** The folders of a node's chains, the oldest first. */
export async function chainsIn(nodeFolder: string): Promise<readonly string[]> {
  const names = (await namesIn(nodeFolder)).filter((name) => /^\d+$/.test(name));
  return names.toSorted().map((name) => join(nodeFolder, name));
}

export async function nextChainIn(nodeFolder: string): Promise<string> {
  const last = Number((await chainsIn(nodeFolder)).at(-1)?.slice(-CHAIN_DIGITS) ?? 0);
  return join(nodeFolder, String(last + 1).padStart(CHAIN_DIGITS, '0'));
}
