import type { Sibling } from '../../client/values/results.ts';
import { bufferOf } from '../../core/bytes.ts';
import { isJsonObject, parseExact } from '../../core/text/exact-json.ts';

/** The operation that creates a CRDT. The client has rounded the numbers in that of a map, but not those in its value. */
export function exactOperation({ type, operation = {}, value }: Pick<Sibling, 'type' | 'operation' | 'value'>): object {
  const values = type === 'map' ? parseExact(bufferOf(value).toString()) : undefined;
  if (!isJsonObject(values) || !('update' in operation) || !isJsonObject(operation.update)) return operation;
  const fields = Object.entries(operation.update).map(([name, field]) => [
    name,
    isJsonObject(field) && 'assign' in field ? { assign: values[name] } : field,
  ]);
  return { update: Object.fromEntries(fields) };
}
