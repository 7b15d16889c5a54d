/**
 * Where a bucket keeps siblings, the function of an update may be given its own result. So it must be idempotent:
 * f([f(values)]) = f(values). The law is checked on the values at hand, except in those parts of the result that differ
 * between two calls with the same values, such as times and random ids.
 */
import { bufferOf } from '../../core/bytes.ts';
import type { PutOptions } from '../calls/call-options.ts';
import { ClientError } from '../client-error.ts';
import { type Content, withContent } from '../values/results.ts';
import type { EncodedBytes } from '../values/stored-value.ts';

/** What a call of the function asks for. */
export type Change = EncodedBytes | 'delete' | 'none';

/** One call of the function. */
export interface Application {
  readonly values: readonly Content[];
  readonly change: Change;
  /** What the write stores beside the bytes. */
  readonly description: Pick<PutOptions, 'contentType' | 'meta'>;
}

/** A function that creates a value may treat that as a special case, and one that deletes leaves no result to check. */
export async function isIdempotent(
  apply: (values: readonly Content[]) => Promise<Change>,
  { values, change, description }: Application,
): Promise<boolean> {
  const replaced = values.at(-1);
  if (replaced === undefined || typeof change === 'string') return true;
  const { contentType = change.contentType ?? 'application/octet-stream', meta = {} } = description;
  const own = withContent({ ...replaced, value: change.body, contentType, meta }, 'the result of the function');
  const again = await apply([own]).catch(async () => {
    // A function that refuses its own result does not change it. One that merely fails now has shown nothing.
    await apply(values);
    return apply([own]).catch(() => 'none' as const);
  });
  if (typeof again === 'string') return again === 'none';
  const [first, second] = [partsOf(change), partsOf(again)];
  const changed = [...first.keys(), ...second.keys()].filter((path) => first.get(path) !== second.get(path));
  if (changed.length === 0) return true;
  // This call comes last, so a clock that has advanced between the other two has advanced for it too.
  const repeated = await apply(values);
  if (typeof repeated === 'string') return false;
  const control = partsOf(repeated);
  return changed.every((path) => first.get(path) !== control.get(path));
}

export function notIdempotent(hasStored: boolean): ClientError {
  const detail = [
    'the key has concurrent values, and the function changes its own result, so it could be applied twice',
    hasStored ? 'Its earlier result was stored, and was not changed again' : 'Nothing was written',
    'To merge the siblings, get the key, and put one value with the context of that read',
    "To apply each change once, use a bucket with conflict: 'linearizable', or client.counter",
  ].join('. ');
  return new ClientError({ code: 'not-idempotent', title: 'Update not idempotent', detail, retryable: false });
}

/** The parts of a JSON document by their paths. Any other value is one part. */
function partsOf({ body }: EncodedBytes): ReadonlyMap<string, unknown> {
  const parts = new Map<string, unknown>();
  const add = (path: string, part: unknown): void => {
    if (typeof part !== 'object' || part === null) return void parts.set(path, part);
    parts.set(path, Array.isArray(part) ? Array : Object);
    for (const [name, inner] of Object.entries(part)) add(`${path}/${JSON.stringify(name)}`, inner);
  };
  add('', documentIn(bufferOf(body)));
  return parts;
}

function documentIn(bytes: Buffer): unknown {
  // Latin-1 keeps all bytes apart, which UTF-8 does only for text.
  const text = bytes.toString('latin1');
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
