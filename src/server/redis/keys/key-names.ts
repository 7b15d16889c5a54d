/** Names of keys and buckets: byte strings for Redis clients, text in the store. */

import { isUtf8 } from 'node:buffer';
import { isAscii } from '../../../features/collections/types/json-form.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { checkKey } from '../../serving/names.ts';
import { CommandError } from '../commands/command-error.ts';

/** Errors: {@link CommandError} if the name is not UTF-8 of up to 1,024 bytes. */
export function keyOf(name: string): string {
  const key = isAscii(name) ? name : decoded(name);
  try {
    checkKey(key);
  } catch (error) {
    throw error instanceof StoreError ? new CommandError(`ERR ${error.message}`) : error;
  }
  return key;
}

function decoded(name: string): string {
  const bytes = Buffer.from(name, 'latin1');
  if (!isUtf8(bytes)) throw new CommandError('ERR the key is not UTF-8');
  return bytes.toString();
}

export const nameOf = (key: string): string => (isAscii(key) ? key : Buffer.from(key).toString('latin1'));
