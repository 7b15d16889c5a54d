import { isJsonObject } from '../../core/text/exact-json.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import type { KeepTtlOption, PutOptions, ReadOptions } from '../calls/call-options.ts';
import { isConditional } from '../calls/conditions.ts';
import { readOptions } from '../calls/read-options.ts';
import { badArgument, badOption, ClientError } from '../client-error.ts';
import type { TurnKind } from '../key-order/key-line.ts';
import { fieldsOf } from '../requests/response.ts';
import type { ReadResult } from './results.ts';
import { encodeValue } from './stored-value.ts';

export interface OperationOptions extends Omit<PutOptions, 'context' | 'contentType' | 'meta'> {}

export interface IncrementOptions extends OperationOptions, KeepTtlOption {
  /** The lowest sum that is accepted. Only in linearizable buckets. */
  readonly min?: number | undefined;
  /** The highest, likewise. */
  readonly max?: number | undefined;
}

export interface MergedReadOptions extends Omit<ReadOptions, 'dot'> {}

/** The server's API for one key with a data type: values are JSON, and each change is an `operation`. */
export interface MergedKey {
  get(options?: MergedReadOptions): Promise<ReadResult>;
  /**
   * Retried while its outcome is unknown, and applied once. `context`: what removals are to cover; default: everything
   * present. `returnsValue`: the result has the coordinator's value.
   */
  operate(
    operation: object,
    options?: OperationOptions & KeepTtlOption & Pick<PutOptions, 'context'>,
    returnsValue?: boolean,
  ): Promise<ReadResult>;
}

/** The call as shown in messages. Errors: {@link ClientError} `bad-parameter` for surplus arguments. */
export function handleName(type: CrdtType, bucket: string, key: string, more: readonly unknown[]): string {
  const name = `client.${type}(${[bucket, key].map((text) => JSON.stringify(text)).join(', ')})`;
  if (more.every((one) => one === undefined)) return name;
  throw badOption(`${name} takes no third argument: client.put(bucket, key, value) stores a value`);
}

/** Additions, and increments without bounds, commute if they set the same expiry. So a hot key needs no queue for them. */
export function turnOfOperation(operation: object, options: PutOptions & KeepTtlOption): TurnKind {
  const { update, ...others } = fieldsOf(operation);
  const changes = [others, ...Object.values(fieldsOf(update))];
  const onlyAdds = (change: unknown): boolean =>
    isJsonObject(change) && Object.keys(change).every((name) => name === 'add' || name === 'increment');
  if (!changes.every(onlyAdds) || isConditional(options)) return 'exclusive';
  return `commutative ${JSON.stringify([options.ttl, options.expires, options.keepTtl])}`;
}

let hasWarned = false;

export abstract class CrdtHandle {
  private isUsed = false;

  /** `name`: the call that has created it, for a warning. */
  constructor(
    private readonly merged: MergedKey,
    private readonly name: string,
  ) {}

  /** The key, for methods that use it: they cancel the warning about an awaited handle. */
  protected get key(): MergedKey {
    this.isUsed = true;
    return this.merged;
  }

  /**
   * `await` reads this property, and that is all that happens in `await client.set('greeting', 'hello')`, which looks
   * like a write to users of other stores. So they are warned, once. What an async function returns is awaited too, but
   * then it is used.
   */
  // biome-ignore lint/suspicious/noThenProperty: it is read, and never called
  get then(): undefined {
    if (!hasWarned) setImmediate(() => this.warnUnlessUsed());
    return undefined;
  }

  private warnUnlessUsed(): void {
    if (this.isUsed || hasWarned) return;
    hasWarned = true;
    const advice = 'To store a value, await client.put(bucket, key, value).';
    process.emitWarning(`${this.name} was awaited, which stores and reads nothing. ${advice}`, 'QuorateWarning');
  }
}

/** A counter for concurrent increments. */
export class Counter extends CrdtHandle {
  /**
   * Adds an integer, which may be negative. In a linearizable bucket, returns this increment's own sum. Elsewhere the
   * sum may lack concurrent increments at other nodes, and after a retry include later ones.
   * Errors: `precondition-failed`, if the sum would be out of bounds.
   */
  async increment(by = 1, options: IncrementOptions = {}): Promise<number> {
    const { min, max, ...call } = readOptions(options, 'write', ['min', 'max', 'keepTtl']);
    const operation = { increment: by, ...(min !== undefined && { min }), ...(max !== undefined && { max }) };
    return jsonIn<number>(await this.key.operate(operation, call, /* returnsValue */ true)) ?? 0;
  }

  /** 0 if the key has no value. */
  async get(options: MergedReadOptions = {}): Promise<number> {
    return jsonIn<number>(await this.key.get(options)) ?? 0;
  }
}

/** A set of strings. A removal never undoes an addition that follows its read (add wins). */
export class TextSet extends CrdtHandle {
  private readonly observed = new Observed();

  async add(members: string | Iterable<string>, options: OperationOptions = {}): Promise<void> {
    const add = listOf(members);
    if (add.length > 0) await this.observed.change(add, () => this.key.operate({ add }, options));
  }

  /** Removes elements. If this object's latest `get` has returned them all, later additions stay. */
  async remove(members: string | Iterable<string>, options: OperationOptions = {}): Promise<void> {
    const remove = listOf(members);
    const context = this.observed.contextFor(remove, options);
    if (remove.length > 0)
      await this.observed.change(remove, () => this.key.operate({ remove }, { ...options, context }));
  }

  /** Empty if the key has no value. */
  async get(options: MergedReadOptions = {}): Promise<Set<string>> {
    const read = await this.key.get(options);
    const members = jsonIn<string[]>(read) ?? [];
    this.observed.record(read.context, members);
    return new Set(members);
  }
}

/** The change of a field: a new value (the last write wins), or an operation on a counter or a set. */
export type FieldUpdate =
  | string
  | number
  | boolean
  | null
  | readonly unknown[]
  /** Any JSON value, such as an object. */
  | { readonly assign: unknown }
  | { readonly increment: number }
  | { readonly add?: readonly string[]; readonly remove?: readonly string[] };

/** A {@link FieldUpdate} for a field that is read as `Held`. */
export type FieldUpdateOf<Held> = unknown extends Held
  ? FieldUpdate
  :
      | Extract<Held, string | number | boolean | null>
      | ListOf<Held>
      | { readonly assign: Exclude<Held, undefined> }
      | (Extract<Held, number> extends never ? never : { readonly increment: number })
      | MembersOf<Held>;

type ListOf<Held> = Held extends readonly (infer Item)[] ? readonly Item[] : never;
type MembersOf<Held> = Held extends readonly (infer Member extends string)[]
  ? { readonly add?: readonly Member[]; readonly remove?: readonly Member[] }
  : never;

/** Named fields, each merged on its own. `Fields`: their types, if a program knows them; a set is a list there. */
export class FieldMap<Fields extends object = Record<string, unknown>> extends CrdtHandle {
  private readonly observed = new Observed();

  /**
   * Changes fields: `{ name: 'Ada', visits: { increment: 1 }, tags: { add: ['x'], remove: ['y'] } }`. Removes as
   * {@link TextSet.remove}.
   */
  async update(
    fields: { readonly [Name in keyof Fields]?: FieldUpdateOf<Fields[Name]> },
    options: OperationOptions = {},
  ): Promise<void> {
    const updates = Object.entries(fields);
    // Nothing is sent for an empty update. A Map looks empty to `Object.entries` too, so encoding must reject it.
    if (updates.length === 0) return void encodeValue({ json: fields });
    const members = (part: 'add' | 'remove') =>
      updates.flatMap(([field, update]) => memberNames(field, fieldsOf(update)[part]));
    const removed = members('remove');
    const context = this.observed.contextFor(removed, options);
    const changed = [...updates.map(([field]) => nameOf(field)), ...members('add'), ...removed];
    await this.observed.change(changed, () => this.key.operate({ update: fields }, { ...options, context }));
  }

  /** Removes fields. If this object's latest `get` has returned them all, later writes stay. */
  async remove(
    fields: (keyof Fields & string) | Iterable<keyof Fields & string>,
    options: OperationOptions = {},
  ): Promise<void> {
    const remove = listOf(fields);
    const names = remove.map((field) => nameOf(field));
    const context = this.observed.contextFor(names, options);
    if (remove.length > 0)
      await this.observed.change(names, () => this.key.operate({ remove }, { ...options, context }));
  }

  /** The map's fields; empty if the key has no value. */
  async get(options: MergedReadOptions = {}): Promise<Partial<Fields>> {
    const read = await this.key.get(options);
    const value = jsonIn<Partial<Fields>>(read) ?? {};
    const names = Object.entries(value).flatMap(([field, held]) => [nameOf(field), ...memberNames(field, held)]);
    this.observed.record(read.context, names);
    return value;
  }
}

/**
 * The names that the latest read has returned and this object has not changed since. The context of that read covers
 * nothing else: with it, a removal of what was added later would have no effect.
 */
class Observed {
  private context = '';
  private names = new Set<string>();

  record(context: string, names: Iterable<string>): void {
    this.context = context;
    this.names = new Set(names);
  }

  /** A context that the program has passed comes first. */
  contextFor(removed: readonly string[], { context }: PutOptions): string | undefined {
    if (context) return context;
    return removed.length > 0 && removed.every((name) => this.names.has(name)) ? this.context : undefined;
  }

  /** Also drops the names if the operation fails: it may have been applied. */
  async change(names: readonly string[], operate: () => Promise<unknown>): Promise<void> {
    try {
      await operate();
    } finally {
      for (const name of names) this.names.delete(name);
    }
  }
}

const nameOf = (...path: readonly unknown[]): string => JSON.stringify(path);

const memberNames = (field: string, members: unknown): readonly string[] =>
  Array.isArray(members) ? members.map((member) => nameOf(field, member)) : [];

/** Errors: {@link ClientError} `bad-body`. */
function listOf<Text extends string>(texts: Text | Iterable<Text>): readonly Text[] {
  if (typeof texts === 'string') return [texts];
  if (typeof texts === 'object' && texts !== null && Symbol.iterator in texts) return [...texts];
  throw badArgument('bad-body', 'Bad value', `expected one text or several, not ${String(texts)}`);
}

function jsonIn<Value>(read: ReadResult): Value | undefined {
  return read.kind === 'value' ? (read.json() as Value) : undefined;
}
