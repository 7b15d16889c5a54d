/**
 * An operator puts the file `join` into a data folder whose node must join its cluster, and never create one. Founders
 * that have all lost their folders cannot tell that from a first start.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { namesIn } from './disk.ts';

export const JOIN_MARKER = 'join';

export async function hasJoinMarker(folder: string): Promise<boolean> {
  return (await namesIn(folder)).includes(JOIN_MARKER);
}

/** Call it once the folder records its cluster. The removal need not be durable: such a folder creates no cluster. */
export function removeJoinMarker(folder: string): Promise<void> {
  return rm(join(folder, JOIN_MARKER), { force: true });
}
