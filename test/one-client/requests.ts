/** Draws the writes of the client: for each, its HTTP request and what the manual says that it does. */

import type { Dice } from '../simulator/world/chance.ts';
import type { HttpRequest } from './cluster.ts';
import { type Item, VALUE, type Write } from './reference.ts';

export type KeyType = 'value' | 'counter' | 'set' | 'map';

export interface Address {
  readonly bucket: string;
  readonly name: string;
  readonly type: KeyType;
}

export interface Properties {
  readonly conflict: 'siblings' | 'lww' | 'linearizable';
  readonly ttl?: string;
  readonly valueBytes?: number;
  readonly sloppy?: true;
}

/** How often writes have a feature. Each seed has its own mix, since one feature can hide the faults of another. */
export interface Mix {
  readonly deletes: number;
  readonly expiries: number;
}

export interface WriteRequest extends HttpRequest, Write {
  /** In ms, or infinite. `keep`: the expiry of the key stays. `default`: the bucket's, or else `keep` for an operation. */
  readonly ttl: number | 'default' | 'keep';
  /** Whether the write is applied only if the key exists (true), or only if it does not (false). */
  readonly needsKey?: boolean;
  readonly readsOne?: true;
  /** The operation removes members beside those that it adds. */
  readonly alsoRemoves?: boolean;
}

export const withReadOfOne = (write: WriteRequest): WriteRequest => ({
  ...write,
  target: `${write.target}${write.target.includes('?') ? '&' : '?'}r=1`,
  readsOne: true,
});

/** Every put adds this item, and only a delete removes it: whichever puts have lost a race, the key has a value. */
export const HAS_VALUE: Item = { field: 'key', value: 'exists' };
/** Values of this size are not sent by every replica that is read, and exceed the `valueBytes` that buckets get. */
const LARGE_BYTES = 9000;
const LARGE = '-large';
const VALUE_BYTES = 4096;
const MEMBERS = ['a', 'b', 'c', 'd'];
const JSON_BODY = 'Content-Type: application/json';

export const isLarge = ({ value }: Item): boolean => String(value).endsWith(LARGE);

export const pathOf = ({ bucket, name, type }: Address): string =>
  type === 'value' ? `/v1/kv/${bucket}/${name}` : `/v1/types/${type}/${bucket}/${name}`;

/** Linearizable and sloppy buckets stay so, while `siblings` and `lww` may change into each other. */
export function drawProperties(dice: Dice, { conflict, sloppy }: Properties): Properties {
  const other = ({ siblings: 'lww', lww: 'siblings', linearizable: 'linearizable' } as const)[conflict];
  return {
    conflict: dice.chance(0.2) ? other : conflict,
    ...(dice.chance(0.5) && { ttl: dice.pick(['3s', '5s', '60s']) }),
    ...(dice.chance(0.15) && { valueBytes: VALUE_BYTES }),
    ...(sloppy && { sloppy }),
  };
}

export const propertiesRequest = (bucket: string, properties: Properties): HttpRequest => ({
  method: 'PUT',
  target: `/v1/buckets/${bucket}`,
  headers: [JSON_BODY],
  body: JSON.stringify(properties),
});

/** `id` is unique, and tells the write's values from all others. */
export function drawWrite(dice: Dice, mix: Mix, address: Address, isLinearizable: boolean, id: string): WriteRequest {
  const { bucket, name, type } = address;
  if (dice.chance(type === 'value' ? mix.deletes : mix.deletes / 2)) {
    const effects = { removes: () => true, adds: [], endsExpiry: type !== 'value' };
    return { method: 'DELETE', target: `/v1/kv/${bucket}/${name}`, ...effects, ttl: 'keep' };
  }
  if (type !== 'value') return drawOperation(dice, mix, address, id);
  if (dice.chance(mix.expiries / 2)) {
    const { query, ttl } = drawExpiry(dice);
    return { method: 'PATCH', target: pathOf(address) + query, removes: () => false, adds: [], ttl, needsKey: true };
  }
  const { query, ttl } = dice.chance(mix.expiries) ? drawExpiry(dice) : ({ query: '', ttl: 'default' } as const);
  const needsKey = isLinearizable && dice.chance(0.2) ? dice.chance(0.5) : undefined;
  const value = dice.chance(0.1) ? id + LARGE : id;
  return {
    method: 'PUT',
    target: pathOf(address) + query,
    body: value === id ? value : value.padEnd(LARGE_BYTES),
    removes: ({ field }) => field === VALUE,
    adds: [{ field: VALUE, value }, HAS_VALUE],
    ttl,
    ...(needsKey !== undefined && { needsKey, headers: [needsKey ? 'If-Match: *' : 'If-None-Match: *'] }),
  };
}

function drawExpiry(dice: Dice): { readonly query: string; readonly ttl: number } {
  if (dice.chance(0.15)) return { query: '?expires=never', ttl: Number.POSITIVE_INFINITY };
  const seconds = dice.pick([2, 2, 3, 5, 60, 60]);
  return { query: `?ttl=${seconds}s`, ttl: seconds * 1000 };
}

interface Operation extends Write, Pick<WriteRequest, 'alsoRemoves'> {
  readonly json: unknown;
}

function drawOperation(dice: Dice, mix: Mix, address: Address, id: string): WriteRequest {
  const draw = { counter: drawIncrement, set: drawSetChange, map: drawMapChange, value: undefined }[address.type];
  if (draw === undefined) throw new Error('a plain value has no operations');
  const { json, ...effects } = draw(dice, address.type, id);
  const isRemoval = effects.adds.length === 0;
  const unchanged = { query: '', ttl: isRemoval ? 'keep' : 'default' } as const;
  const { query, ttl } = dice.chance(isRemoval ? mix.expiries / 4 : mix.expiries) ? drawExpiry(dice) : unchanged;
  const request = { method: 'POST', target: pathOf(address) + query, headers: [JSON_BODY], body: JSON.stringify(json) };
  return { ...request, ...effects, ttl };
}

function drawIncrement(dice: Dice, field: string): Operation {
  const increment = dice.whole(1, 200) * (dice.chance(0.2) ? -1 : 1);
  return { json: { increment }, removes: () => false, adds: [{ field, value: increment }] };
}

function drawSetChange(dice: Dice, field: string): Operation {
  const members = () => [...new Set([dice.pick(MEMBERS), dice.pick(MEMBERS)])];
  const add = dice.chance(0.6) ? members() : [];
  const remove = add.length === 0 || dice.chance(0.2) ? [dice.pick(MEMBERS)] : [];
  return {
    json: { ...(add.length > 0 && { add }), ...(remove.length > 0 && { remove }) },
    removes: (item) => item.field === field && remove.includes(String(item.value)),
    adds: add.map((value) => ({ field, value })),
    alsoRemoves: remove.length > 0,
  };
}

function drawMapChange(dice: Dice, _: string, id: string): Operation {
  const field = dice.pick(['visits', 'tags', 'name'] as const);
  const removes = (item: Item): boolean => item.field === field;
  if (dice.chance(0.25)) return { json: { remove: [field] }, removes, adds: [] };
  const assignment = { json: id, removes, adds: [{ field, value: id }] };
  const change = field === 'name' ? assignment : (field === 'tags' ? drawSetChange : drawIncrement)(dice, field);
  return { ...change, json: { update: { [field]: change.json } } };
}
