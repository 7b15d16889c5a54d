import { type Dot, formatDot } from '../../../src/core/causality/dot.ts';
import type { Condition } from '../../../src/core/condition.ts';
import { keyOf, type ObjectKey } from '../../../src/core/ids.ts';
import { isLinearizable } from '../../../src/core/versions/encoded-version.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { WriteResult } from '../../../src/replication/coordinator/api.ts';
import { decodeReplies, repliesFromShortReply } from '../../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { redisUpdate } from '../../support/redis-updates.ts';
import { changeTo } from '../../support/requests.ts';
import type { WriteEvent } from '../history.ts';
import type { Held, RegisterInput, RegisterOutput } from '../linearizability/linearizable-register.ts';
import { type Operation, partitionBy } from '../linearizability/model.ts';
import { bucketKindOf, bucketName, keyName } from '../planning/key-names.ts';
import type { Plan } from '../planning/plan.ts';
import {
  type Asks,
  drawAsks,
  drawManners,
  drawMoment,
  lifeMsOf,
  parametersOfRead,
  parametersOfWrite,
} from '../planning/request-parameters.ts';
import { seedOf } from '../planning/swarm.ts';
import type { Simulation } from '../simulation.ts';
import { Dice } from '../world/chance.ts';
import type { Minted, MintedChange } from '../world/observed-store.ts';
import { LABEL } from '../world/world.ts';
import { BoundedCounters } from './bounded-counters.ts';
import { PatchedDocuments } from './patched-documents.ts';
import { batchesOf, type Send, sendAlone, sendTogether } from './sending.ts';
import type { Workload } from './workload.ts';

const BUCKET = 'agreed';
const KEYS = 3;
/** Of so many writes without a condition, one is a swap. */
const SWAPS = 4;
const SETUP_MS = 2000;
/** A client that has heard nothing for so long repeats its write elsewhere. */
const PATIENCE_MS = 2500;

export interface LinearizableOperation extends Asks {
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  readonly key: number;
  readonly kind: 'read' | 'put' | 'delete';
  /** Writes with the same number go together, as a batch. */
  readonly batch?: number;
}

/** In most runs: of these buckets clients expect most. */
export function drawLinearizableOperations({
  seed,
  shape: { nodes, n },
  healMs,
}: Pick<Plan, 'seed' | 'shape' | 'healMs'>): readonly LinearizableOperation[] {
  const dice = new Dice(seedOf(seed, 'linearizable'));
  const manners = drawManners(dice);
  const [reads, deletes] = [0.3 + 0.3 * dice.next(), dice.chance(0.6) ? 0 : 0.3];
  const drawn: LinearizableOperation[] = [];
  const count = dice.whole(20, 200);
  for (let id = 0; id < count; id++) {
    const last = drawn.at(-1);
    const isOfBatch = last !== undefined && last.kind !== 'read' && dice.chance(0.1);
    const isRead = !isOfBatch && dice.chance(reads);
    const isDelete = !isRead && dice.chance(deletes);
    drawn.push({
      ...{ id, node: dice.whole(0, nodes - 1), kind: isRead ? 'read' : isDelete ? 'delete' : 'put' },
      ...drawMoment(dice, manners, drawn, healMs, () => dice.whole(0, KEYS - 1)),
      ...drawAsks({ bucket: 'refuse', isRead, isDelete, n, nodes, dice, manners }),
      ...(isOfBatch && { atMs: last.atMs, node: last.node, batch: last.batch ?? last.id }),
    });
  }
  return dice.chance(0.5) ? [...drawn, ...drawRush(dice, drawn.length, nodes, healMs)] : drawn;
}

/**
 * For a fraction of a second everybody reads and overwrites one key, which is never missing, however soon its writers
 * give up.
 */
function drawRush(dice: Dice, firstId: number, nodes: number, healMs: number): readonly LinearizableOperation[] {
  const startMs = dice.next() * healMs * 0.9;
  return Array.from({ length: 150 }, (_, i) => {
    const isRead = i > 0 && dice.chance(0.5);
    const isPatient = isRead || i === 0 || dice.chance(0.2);
    return {
      ...{ id: firstId + i, atMs: startMs + 1.5 * i, node: dice.whole(0, nodes - 1), key: KEYS },
      kind: isRead ? 'read' : 'put',
      timeoutMs: isPatient ? 2000 : dice.whole(1, 5),
    };
  });
}

/** What a client asked of a key, and was told. */
interface Asked {
  readonly key: string;
  readonly input: RegisterInput;
  readonly calledAt: number;
  /** When it was sent for the first time. */
  readonly sentMs: number;
  returned: { readonly at: number; readonly output: RegisterOutput } | undefined;
  /** How many times it may have been carried out, or may still be. */
  begun: number;
  /** How often it is under way. */
  open: number;
}

/** A value, and the write by which its ETag names it. */
interface Seen {
  readonly value: Held;
  readonly dot: Dot;
}

/** The clients of a bucket that refuses conflicts. The end of a run is judged by `checkLinearizableKeys`. */
export class LinearizableKeys implements Workload {
  readonly owns = isOfLinearizableBucket;
  /** Versions that were proposed. */
  readonly events: WriteEvent[] = [];
  /** The same, each by the last write of its round: only that one is stored. */
  private readonly stored: WriteEvent[] = [];
  private readonly asked: Asked[] = [];
  /** The values that clients have been shown, by key. */
  private readonly shown = new Map<string, Seen[]>();
  /** The value that was written last, by key. */
  private readonly written = new Map<string, Seen>();
  private moment = 0;
  readonly counters: BoundedCounters;
  readonly documents: PatchedDocuments;

  constructor(
    private readonly simulation: Simulation,
    readonly operations: readonly LinearizableOperation[],
  ) {
    const onAcknowledged = (key: string, { written, quorum }: WriteResult): void => {
      if (written !== undefined) simulation.copies.acknowledged(this.storedFor(key, written.dot), quorum);
    };
    this.counters = new BoundedCounters(simulation, onAcknowledged);
    this.documents = new PatchedDocuments(simulation, onAcknowledged);
  }

  /** By key. A write that is known not to have been carried out is left out, so that the check fails if it was. */
  get histories(): readonly (readonly (Operation<RegisterInput, RegisterOutput> & Pick<Asked, 'key' | 'begun'>)[])[] {
    const counted = this.asked.filter(({ returned, begun }) => returned !== undefined || begun > 0);
    return partitionBy(
      counted.map((one, process) => ({ ...one, process })),
      ({ key }) => key,
    );
  }

  private get bucket(): string {
    return bucketName(this.simulation.plan, BUCKET);
  }

  begin(): void {
    const { plan, world, tally } = this.simulation;
    if (this.operations.length === 0 && plan.documentCalls === undefined) return;
    const api = this.simulation.machine(0).node?.api;
    api?.putBucket(this.bucket, { conflict: 'refuse' }, SETUP_MS).then(
      () => {
        tally.note('a bucket refuses conflicts');
        this.counters.begin(this.bucket);
        this.documents.begin(this.bucket);
        for (const batch of batchesOf(this.operations))
          world.schedule(batch[0].atMs, LABEL.operation, () => {
            if (batch.length === 1) return this.run(batch[0]);
            sendTogether((send) => {
              for (const operation of batch) this.run(operation, send);
            });
          });
      },
      () => tally.note('a bucket could not begin to refuse conflicts'),
    );
  }

  minted(event: Minted, { added }: MintedChange): void {
    const atMs = this.simulation.world.nowMs;
    this.events.push({ ...event, atMs, name: formatDot(event.dot), operation: undefined });
    for (const last of added)
      this.stored.push({ ...event, ...last, atMs, name: formatDot(last.dot), operation: undefined });
    if (event.version !== undefined && !isLinearizable(event.version))
      this.simulation.violated('agreement', `${event.key}: an ordinary write was carried out`);
  }

  private run(operation: LinearizableOperation, send = sendAlone): void {
    const { kind, id, node, again = [] } = operation;
    const ttlMs = operation.expires === 'never' ? undefined : operation.ttlMs;
    const key = keyName(this.simulation.plan, operation.key);
    if (kind === 'read') return this.read(operation, key);
    const to = kind === 'delete' ? null : `v${id}`;
    const [when, condition] = this.conditionOf(operation, key);
    const isPlain = when === 'always' && ttlMs === undefined && again.length === 0;
    if (isPlain && to !== null && id % SWAPS === 0) return this.swap(operation, key, to, send);
    const asked = this.note(key, { kind: 'write', to, when });
    if (ttlMs !== undefined && to !== null) this.note(key, { kind: 'expire', value: to }).begun++;
    this.write(operation, asked, condition, node, again, send);
  }

  private conditionOf(
    { condition }: LinearizableOperation,
    key: string,
  ): [Extract<RegisterInput, { kind: 'write' }>['when'], Condition | undefined] {
    if (condition === undefined) return ['always', undefined];
    if (condition === 'absent' || condition === 'present') return [condition, { kind: condition }];
    const seen = this.shown.get(key) ?? [];
    const earlier = seen[Math.floor(seen.length / 2)];
    const known = condition === 'written' ? this.written.get(key) : condition === 'stale' ? earlier : seen.at(-1);
    return known === undefined
      ? ['always', undefined]
      : [{ is: known.value }, { kind: 'written-by', dots: [known.dot] }];
  }

  private note(key: string, input: RegisterInput): Asked {
    const sentMs = this.simulation.world.nowMs;
    const asked: Asked = { key, input, calledAt: this.moment++, sentMs, returned: undefined, begun: 0, open: 0 };
    this.asked.push(asked);
    return asked;
  }

  private answered(asked: Asked, output: RegisterOutput): void {
    asked.returned ??= { at: this.moment++, output };
  }

  private read(operation: LinearizableOperation, key: string): void {
    const { node, timeoutMs, level } = operation;
    const machine = this.simulation.machine(node);
    // What one owner has may be outdated, or not agreed on yet.
    const asked = level === 'one' ? undefined : this.note(key, { kind: 'read' });
    if (machine.node?.membership.view === undefined) return;
    machine
      .ask(({ keys }) => keys.get({ bucket: this.bucket, key, timeoutMs, ...parametersOfRead(operation) }))
      .then(
        ({ siblings: [found] }) => {
          const value = found === undefined ? null : Buffer.from(found.value).toString();
          this.simulation.say(machine.id, () => `shows ${value} to #${operation.id} of ${key}`);
          if (asked === undefined) return this.checkSent(key, value);
          if (found !== undefined) this.shown.set(key, [...(this.shown.get(key) ?? []), { value, dot: found.dot }]);
          this.answered(asked, { kind: 'value', value });
          this.simulation.tally.note('a read was agreed on');
        },
        (error: unknown) => this.failed(error),
      );
  }

  private checkSent(key: string, value: Held): void {
    this.simulation.tally.judged('phantom');
    const isSent = this.asked.some((one) => one.key === key && 'to' in one.input && one.input.to === value);
    if (value !== null && !isSent) this.simulation.violated('agreement', `${key}: shows ${value}, which nobody wrote`);
  }

  private write(
    operation: LinearizableOperation,
    asked: Asked,
    condition: Condition | undefined,
    node: number,
    again: readonly number[],
    send = sendAlone,
  ): void {
    const { id, kind, timeoutMs, isAgainAtOnce = false, againAfterMs } = operation;
    const { key } = asked;
    const machine = this.simulation.machine(node);
    const [next, ...others] = again;
    const repeat = this.simulation.onceWithin(PATIENCE_MS, () => {
      // A failed condition leaves no receipt: sent again, it would be another write.
      const mayRepeat = asked.returned === undefined || asked.returned.output.kind !== 'unmet';
      if (next === undefined || !mayRepeat) return;
      this.simulation.later(againAfterMs, () => this.write(operation, asked, condition, next, others));
    });
    // Only its origin keeps such a write from being applied twice.
    const isUnnamed = (operation.again ?? []).length === 0 && id % 2 === 1;
    if (machine.node?.membership.view === undefined) return;
    // Until its answer has come.
    asked.begun++;
    asked.open++;
    if (isAgainAtOnce) repeat();
    this.simulation.say(machine.id, () => `is asked for #${id} ${kind} ${key} ${JSON.stringify(asked.input)}`);
    send(
      machine,
      {
        ...{ bucket: this.bucket, key, change: changeTo(kind === 'delete' ? undefined : `v${id}`), condition },
        ttlMs: lifeMsOf(operation, machine.node.membership.peerClocks.nowMs()),
        ...{ idempotencyKey: isUnnamed ? undefined : String(id), context: undefined, ...parametersOfWrite(operation) },
        ageMs: this.tellsAge(operation) ? Math.round(this.simulation.world.nowMs - asked.sentMs) : undefined,
      },
      timeoutMs,
    )
      .then(
        ({ written, quorum }) => {
          asked.open--;
          if (written !== undefined && kind === 'put') {
            this.written.set(key, { value: `v${id}`, dot: written.dot });
            this.simulation.copies.acknowledged(this.storedFor(key, written.dot), quorum);
          }
          this.answered(asked, { kind: 'written' });
          this.simulation.tally.note('a write was agreed on');
        },
        (error: unknown) => {
          asked.open--;
          if (!(error instanceof StoreError)) return this.failed(error);
          if (error.code === 'precondition-failed') {
            // Sent twice, it may still be carried out the other time.
            if (asked.open === 0) this.answered(asked, { kind: 'unmet' });
          } else if (error.details.outcome === 'not_applied' || error.code === 'bad-parameter') asked.begun--;
          this.simulation.tally.note(`an agreed write ended with ${error.code}`);
        },
      )
      .then(repeat);
  }

  /** Without its age, a retry is recognised only by receipts that were archived. */
  private tellsAge({ id }: LinearizableOperation): boolean {
    return id % 4 < 2;
  }

  /** The version that was stored for a write: that of the last write of its round. */
  private storedFor(key: string, { actor, counter }: Dot): readonly WriteEvent[] {
    return this.stored
      .filter(({ key: other, dot }) => keyOf(other) === key && dot.actor === actor && dot.counter >= counter)
      .slice(0, 1);
  }

  /** What a Redis client does with `GETSET`: its answer is the value before. */
  private swap({ node, timeoutMs, id }: LinearizableOperation, key: string, to: string, send: Send): void {
    const machine = this.simulation.machine(node);
    if (machine.node?.membership.view === undefined) return;
    const asked = this.note(key, { kind: 'swap', to });
    asked.begun++;
    const change = redisUpdate([['GETSET', to]]);
    const write = { bucket: this.bucket, key, change, context: undefined, returnValue: false };
    this.simulation.say(machine.id, () => `is asked for #${id} to swap ${key} for ${to}`);
    send(machine, write, timeoutMs).then(
      ({ updated }) => {
        const { reply: answer, shortReply = 0 } = updated ?? {};
        const [reply = null] = answer === undefined ? repliesFromShortReply(shortReply, 1) : decodeReplies(answer);
        const text = encodeReply(reply, 2);
        const [, value] = text.split('\r\n');
        // An error says that it was done, and that nobody knows the answer any more.
        const output = { kind: 'value', value: text === encodeReply(null, 2) ? null : (value ?? null) } as const;
        this.answered(asked, text.startsWith('-') ? { kind: 'written' } : output);
        this.simulation.tally.note(answer === undefined ? 'a swap was told to be done' : 'a swap was agreed on');
      },
      (error: unknown) => {
        if (!(error instanceof StoreError)) return this.failed(error);
        if (error.details.outcome === 'not_applied' || error.code === 'bad-parameter') asked.begun--;
        this.simulation.tally.note(`an agreed swap ended with ${error.code}`);
      },
    );
  }

  private failed(error: unknown): void {
    if (error instanceof StoreError) this.simulation.tally.note(`an agreed read ended with ${error.code}`);
    else this.simulation.violated('crash', `a request failed in a way that is no answer: ${String(error)}`);
  }
}

export const isOfLinearizableBucket = (key: ObjectKey): boolean => bucketKindOf(key) === BUCKET;
