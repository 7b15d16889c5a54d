/** 0.1.0 took the tilde in `~/NAME` for a folder's name. This file can go when its data need no longer be opened. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

export function literalTildeProblem(data: string, folder: string): string | undefined {
  if (!data.startsWith('~/') || !existsSync(resolve(folder, data))) return undefined;
  return `~ is your home folder, but there is data in ./${data}: write that, or move it to your home folder`;
}
