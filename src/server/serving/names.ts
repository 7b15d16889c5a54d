import { KEY_BYTES_MAX } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';

/** Errors: `bad-key`, `key-too-long`. */
export function checkKey(key: string): void {
  if (key === '') throw badKey('the key is empty');
  // UTF-8 needs at most three bytes per UTF-16 code unit.
  if (key.length * 3 > KEY_BYTES_MAX && Buffer.byteLength(key) > KEY_BYTES_MAX) {
    throw new StoreError('key-too-long', `a key has at most ${KEY_BYTES_MAX} bytes`, { field: 'key' });
  }
  if (key.includes('.') && /(?:^|\/)\.\.?(?:\/|$)/.test(key)) throw badKey('a segment of the key is . or ..');
}

export function badKey(reason: string): StoreError {
  return new StoreError('bad-key', reason, { field: 'key' });
}
