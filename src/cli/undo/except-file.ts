import { isUtf8 } from 'node:buffer';
import { readFile } from 'node:fs/promises';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';

/** Returns whether a key begins with any line of the files. Errors: FatalError (2). */
export async function readExceptions(files: readonly string[]): Promise<(key: string) => boolean> {
  const lines = (await Promise.all(files.map(linesOf))).flat();
  // Blanks around a line may be part of a key, or not. Either way it is left alone.
  const prefixes = new Set(lines.filter((line) => line.trim() !== '').flatMap((line) => [line, line.trim()]));
  const lengths = [...new Set([...prefixes].map(({ length }) => length))];
  return (key) => lengths.some((length) => prefixes.has(key.slice(0, length)));
}

async function linesOf(file: string): Promise<readonly string[]> {
  const bytes = await readFile(file).catch((cause: unknown) => {
    throw new FatalError(`--except: cannot read ${file}: ${messageOf(cause)}`, EXIT.usage, { cause });
  });
  if (!isUtf8(bytes) || bytes.includes(0))
    throw new FatalError(`--except: expected ${file} in UTF-8, with a key or a prefix on each line`, EXIT.usage);
  return new TextDecoder().decode(bytes).split(/[\r\n]+/);
}
