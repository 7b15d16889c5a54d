import { type Dot, formatDot, sameDot } from '../../../src/core/causality/dot.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../../src/core/causality/timestamp.ts';
import { type DecodedEntry, decodeEntries } from '../../../src/core/crdt/entries.ts';
import { mergedValues } from '../../../src/core/crdt/merged-value.ts';
import type { Step } from '../../../src/core/crdt/operation.ts';
import { bucketOf, keyOf, type ObjectKey, objectKey } from '../../../src/core/ids.ts';
import { DELETE } from '../../../src/core/key-change.ts';
import { visible } from '../../../src/core/reduction/reduction.ts';
import type { CrdtType } from '../../../src/core/versions/version.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { GetResult, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { awaitExpiredReceipts } from '../checkers/receipts.ts';
import { mayOutlastLongTtls } from '../checkers/wrong-clocks.ts';
import type { Asked, WriteEvent } from '../history.ts';
import { bucketKindOf, bucketName, keyName } from '../planning/key-names.ts';
import { parametersOfRead, parametersOfWrite } from '../planning/request-parameters.ts';
import type { Simulation } from '../simulation.ts';
import { roll } from '../world/chance.ts';
import type { Machine } from '../world/machine.ts';
import type { Minted, MintedChange } from '../world/observed-store.ts';
import { LABEL } from '../world/world.ts';
import { batchesOf, type Send, sendAlone, sendTogether } from './sending.ts';
import { BRIEF_KEY, digitOf, digitsOf, MAP_FIELDS, markedBy, type TypedOperation } from './typed-operations.ts';
import type { Workload } from './workload.ts';

const BUCKET = 'types';
const TIMEOUT_MS = 2000;
/** A client that has heard nothing for so long repeats its request elsewhere. */
const PATIENCE_MS = 2500;
/** Of which contexts are sent, by key. */
const READS_KEPT = 4;

/** A write to a counter, set or map, where it was made. */
export interface TypedEvent extends WriteEvent {
  /** Of all that it has added; its own if that is nothing. */
  readonly dots: readonly Dot[];
  /** What was there before it: all that it can have seen without a context. */
  readonly before: readonly DecodedEntry[];
  readonly added: readonly DecodedEntry[];
  /** What was shown there before it, and after it. */
  readonly shown: Fields;
  readonly left: Fields;
  /** Which increments it has carried out, by the requests' numbers. */
  readonly counted: readonly number[];
  /** It has deleted the key. */
  readonly isDelete: boolean;
  /** The request's number. Undefined: it has changed a counter, or deleted the key. */
  readonly request: number | undefined;
}

/** A value by its fields. A counter or set has one, without a name. */
export type Fields = ReadonlyMap<string, unknown>;

/** What a read has shown: its token, and the dots of the parts. */
export interface Seen {
  readonly context: string;
  readonly dots: ReadonlySet<string>;
  readonly fields: Fields;
}

/** The clients of counters, sets and maps, and what they were told. The end of a run is judged by `checkDataTypes`. */
export class DataTypes implements Workload {
  readonly owns = isTyped;
  readonly events: TypedEvent[] = [];
  /** The reads whose contexts requests have sent, by the request's number. */
  readonly sent = new Map<number, Seen | undefined>();
  /** Requests that were acknowledged, or shown by a read: they must not be lost. */
  readonly known = new Set<number>();
  /** What reads showed when all was over. */
  readonly lastShown: { readonly key: ObjectKey; readonly at: string; readonly fields: Fields }[] = [];
  /** When each request was sent, once or again. */
  private readonly begun = new Map<number, readonly Asked[]>();
  /** When each request was first acknowledged. */
  private readonly acknowledgedMs = new Map<number | undefined, number>();
  private readonly reads = new Map<ObjectKey, Seen[]>();
  /** Requests by counter and digit. */
  private readonly incrementing = new Map<string, number>();

  constructor(
    private readonly simulation: Simulation,
    readonly operations: readonly TypedOperation[],
  ) {
    for (const operation of operations)
      for (const step of operation.steps)
        if (step.kind === 'increment')
          this.incrementing.set(digitName(this.addressOf(operation), step.field, digitOf(step.by)), operation.id);
  }

  private addressOf({ type, key }: TypedOperation): ObjectKey {
    const { plan } = this.simulation;
    return objectKey(bucketName(plan, BUCKET), keyName(plan, key, type));
  }

  begin(): void {
    for (const batch of batchesOf(this.operations))
      this.simulation.world.schedule(batch[0].atMs, LABEL.operation, () => {
        if (batch.length === 1) return this.run(batch[0], batch[0].node);
        sendTogether((send) => {
          for (const operation of batch) this.run(operation, operation.node, send);
        });
      });
  }

  minted(event: Minted, { before, added }: MintedChange): void {
    const held = decodeEntries(added).entries;
    const markers = held.flatMap(({ entry: part }) => (part.kind === 'member' ? (markedBy(part.member) ?? []) : []));
    const name = formatDot(event.dot);
    this.simulation.say(
      name,
      () => `${event.key} ${markers}: ${held.map(partText).join(', ')}, for ${event.replaced.map(formatDot)}`,
    );
    if (event.asFallback) this.simulation.tally.note('a fallback changed a data type');
    if (held.some(({ entry: part }) => part.kind === 'removal'))
      this.simulation.tally.note('a removal waited for what it removes');
    const earlier = decodeEntries(before).entries;
    const isReplaced = (one: Sibling): boolean => event.replaced.some((dot) => sameDot(dot, one.dot));
    const replaced = earlier.filter(({ sibling }) => isReplaced(sibling));
    // An owner writes of its own accord to fold duplicates, which must not change the value.
    const isFold = event.write === undefined;
    if (isFold) this.simulation.tally.note('duplicate increments were folded');
    const isDelete = !isFold && markers.length === 0 && held.every(({ entry: part }) => part.kind === 'removed sums');
    this.events.push({
      ...{ ...event, atMs: this.simulation.world.nowMs, name, operation: undefined },
      ...{ before: earlier, added: held, request: markers[0], isDelete },
      ...{ shown: shownOf(before), left: shownOf([...before.filter((one) => !isReplaced(one)), ...added]) },
      counted: held.flatMap((one) => this.incrementsIn(event.key, one, replaced)),
      dots: added.length === 0 ? [event.dot] : added.map(({ dot }) => dot),
    });
  }

  finish(): Promise<void> {
    return awaitExpiredReceipts(this.simulation);
  }

  askedFor(request: number): readonly Asked[] {
    return this.begun.get(request) ?? [];
  }

  /** Whether `earlier` was acknowledged before `later` was first sent. */
  precedes(earlier: number | undefined, later: number): boolean {
    return (this.acknowledgedMs.get(earlier) ?? Number.POSITIVE_INFINITY) <= (this.askedFor(later)[0]?.atMs ?? 0);
  }

  /** Those that the sum has, and the ones that it has replaced had not. */
  private incrementsIn(
    key: ObjectKey,
    { entry: part }: DecodedEntry,
    replaced: readonly DecodedEntry[],
  ): readonly number[] {
    if (part.kind !== 'sum') return [];
    const earlier = new Set(replaced.flatMap((one) => (one.entry.field === part.field ? digitsIn(one) : [])));
    const added = [...digitsIn({ entry: part })].filter((digit) => !earlier.has(digit));
    return added.flatMap((digit) => this.requestOf(key, part.field, digit) ?? []);
  }

  /** The request that has incremented the counter by this digit. */
  requestOf(key: ObjectKey, field: string, digit: number): number | undefined {
    return this.incrementing.get(digitName(key, field, digit));
  }

  /** Once nobody writes any more: every key at every node. */
  lookAgain(): void {
    for (const key of new Set(this.operations.map((one) => this.addressOf(one))))
      for (const machine of this.simulation.members)
        machine.node?.api.keys.get({ bucket: bucketOf(key), key: keyOf(key), timeoutMs: TIMEOUT_MS }).then(
          (result) => this.lastShown.push({ key, at: machine.id, fields: this.shown(machine, key, result) }),
          () => undefined,
        );
  }

  private run(operation: TypedOperation, index: number, send = sendAlone): void {
    const machine = this.simulation.machine(index);
    if (machine.node?.membership.view === undefined) return;
    const asked = { atMs: this.simulation.world.nowMs, timeoutMs: operation.timeoutMs ?? TIMEOUT_MS };
    this.begun.set(operation.id, [...this.askedFor(operation.id), asked]);
    if (operation.kind === 'get') this.read(machine, operation);
    else this.write(machine, operation, send);
  }

  private read(machine: Machine, operation: TypedOperation): void {
    const key = this.addressOf(operation);
    const { timeoutMs = TIMEOUT_MS } = operation;
    machine
      .ask(({ keys }) =>
        keys.get({ bucket: bucketOf(key), key: keyOf(key), timeoutMs, ...parametersOfRead(operation) }),
      )
      .then(
        (result) => {
          const fields = this.shown(machine, key, result);
          const dots = new Set(result.siblings.flatMap(({ merged }) => merged?.dots.map(formatDot) ?? []));
          this.reads.set(key, [...(this.reads.get(key) ?? []), { context: result.context, dots, fields }]);
        },
        () => undefined,
      );
  }

  private write(machine: Machine, operation: TypedOperation, send: Send): void {
    const {
      id,
      type,
      kind,
      steps,
      again = [],
      isAgainAtOnce = false,
      againAfterMs,
      timeoutMs = TIMEOUT_MS,
    } = operation;
    const key = this.addressOf(operation);
    const isDelete = kind === 'delete';
    const request: Omit<WriteRequest, 'timeoutMs'> = {
      ...{ bucket: bucketOf(key), key: keyOf(key), ...parametersOfWrite(operation) },
      change: isDelete ? DELETE : { kind: 'operate', operation: { type, steps } },
      ttlMs: isDelete || (mayOutlastLongTtls(this.simulation) && !isBrief(key)) ? undefined : operation.ttlMs,
      context: operation.context === 'seen' && kind === 'change' ? this.contextFor(operation) : undefined,
      idempotencyKey: operation.again === undefined || isDelete ? undefined : `typed ${id}`,
    };
    // If the clocks of several nodes jump, the ten minutes may be over for which a key remembers what is repeated.
    const [next, ...others] = isDelete || !this.simulation.areClocksRight ? [] : again;
    const repeat = this.simulation.onceWithin(PATIENCE_MS, () => {
      if (next !== undefined)
        this.simulation.later(againAfterMs, () => this.run({ ...operation, again: others }, next));
    });
    this.simulation.say(machine.id, () => `is asked for #${id} ${kind} ${key} ${JSON.stringify(steps)}`);
    if (isAgainAtOnce) repeat();
    send(machine, request, timeoutMs).then(
      ({ quorum, context }) => {
        this.simulation.say(machine.id, () => `has done #${id}`);
        const events = this.events.filter((event) => event.request === id);
        this.simulation.copies.acknowledged(events, quorum);
        this.known.add(id);
        if (!this.acknowledgedMs.has(id)) this.acknowledgedMs.set(id, this.simulation.world.nowMs);
        if (type === 'set' && operation.again === undefined) this.passOn(key, context, this.sent.get(id), events);
        if (!isAgainAtOnce) repeat();
      },
      (error: unknown) => {
        if (!(error instanceof StoreError)) this.report(key, `#${id} failed in a way that is no answer: ${error}`);
        else this.simulation.tally.note(`change of a data type refused: ${error.code}`);
        if (!isAgainAtOnce) repeat();
      },
    );
  }

  /** The context of a write stands for the members that its client had seen, and those that it has added. */
  private passOn(key: ObjectKey, context: string, sent: Seen | undefined, events: readonly TypedEvent[]): void {
    if (sent === undefined) return;
    const dots = new Set([...sent.dots, ...events.flatMap((event) => event.dots.map(formatDot))]);
    this.reads.get(key)?.push({ ...sent, context, dots });
  }

  /** Of one of the last reads or writes. The same for every attempt. */
  private contextFor(operation: TypedOperation): string | undefined {
    const { id } = operation;
    const reads = this.reads.get(this.addressOf(operation)) ?? [];
    const last = reads.slice(-READS_KEPT);
    if (!this.sent.has(id)) this.sent.set(id, last[Math.floor(last.length * roll(this.simulation.plan.seed, 330, id))]);
    return this.sent.get(id)?.context;
  }

  /** Notes what a read has shown. Each increment counts once at most, and nothing is there that nobody has sent. */
  private shown(machine: Machine, key: ObjectKey, { siblings }: GetResult): Fields {
    const { id } = machine;
    const [first, second] = siblings;
    if (second !== undefined) this.report(key, `${id} shows ${siblings.length} values`);
    if (first === undefined) return new Map();
    if (first.expiresMs !== undefined && machine.knowsPast(first.expiresMs))
      this.report(key, `${id} shows what has expired`);
    const { merged, value } = first;
    if (merged === undefined) {
      this.report(key, `${id} shows a part as a value`);
      return new Map();
    }
    const fields = fieldsOf(merged.type, Buffer.from(value).toString());
    for (const [field, content] of fields) this.noteShown(id, key, field, content);
    return fields;
  }

  private noteShown(at: string, key: ObjectKey, field: string, content: unknown): void {
    const isBegun = (step: Step): boolean =>
      this.operations.some(
        (one) =>
          this.begun.has(one.id) && this.addressOf(one) === key && one.steps.some((other) => isSame(step, other)),
      );
    if (typeof content === 'number') {
      const digits = digitsOf(content);
      if (digits === undefined) return this.report(key, `${at} shows ${field} ${content}, which no increments come to`);
      digits.forEach((times, digit) => {
        if (times === 0) return;
        const request = this.requestOf(key, field, digit);
        if (request === undefined || !this.begun.has(request))
          this.report(key, `${at} counts an increment in ${field} that nobody has sent`);
        else if (times > 1) this.report(key, `${at} counts #${request} in ${field} ${times} times`);
        else this.known.add(request);
      });
    } else if (Array.isArray(content)) {
      for (const member of content) {
        if (!isBegun({ kind: 'add', field, member })) this.report(key, `${at} shows ${member}, which nobody has added`);
        const request = markedBy(member);
        if (request !== undefined) this.known.add(request);
      }
    } else if (field !== MAP_FIELDS.name || !isBegun({ kind: 'assign', field, json: JSON.stringify(content) }))
      this.report(key, `${at} shows ${field} ${content}, which nobody has written`);
  }

  private report(key: ObjectKey, what: string): void {
    this.simulation.violated('data types', `${key}: ${what}`);
  }
}

const digitsIn = ({ entry: part }: Pick<DecodedEntry, 'entry'>): readonly number[] =>
  part.kind === 'sum' ? digitsShown(part.sum) : [];

/** Those that are in the sum at all. */
export function digitsShown(content: unknown): readonly number[] {
  const digits = typeof content === 'number' ? digitsOf(content) : undefined;
  return (digits ?? []).flatMap((times, digit) => (times === 0 ? [] : [digit]));
}

/** Of what a read shows as JSON. */
export function fieldsOf(type: CrdtType, json: string): Fields {
  const value: unknown = JSON.parse(json);
  return type === 'map' ? new Map(Object.entries(value ?? {})) : new Map([['', value]]);
}

function shownOf(siblings: readonly Sibling[]): Fields {
  const [value] = mergedValues(visible(siblings, NO_TIMESTAMP, 0));
  return value === undefined ? new Map() : fieldsOf(value.type, value.json);
}

export const isTyped = (key: ObjectKey): boolean => bucketKindOf(key) === BUCKET;

/** Nothing is left of the key in the end. */
export const isBrief = (key: ObjectKey): boolean => isTyped(key) && key.endsWith(String(BRIEF_KEY));

const digitName = (key: ObjectKey, field: string, digit: number): string => `${key} ${field} ${digit}`;

const isSame = (a: Step, b: Step): boolean => JSON.stringify(a) === JSON.stringify(b);

function partText({ sibling, entry: part }: DecodedEntry): string {
  const { kind, field, ...rest } = part;
  return `${formatDot(sibling.dot)} ${kind} ${field} ${JSON.stringify(Object.values(rest))}`;
}
