import type { Dot } from '../../../../src/core/causality/dot.ts';
import type { Condition } from '../../../../src/core/condition.ts';
import type { ObjectKey } from '../../../../src/core/ids.ts';
import { DELETE } from '../../../../src/core/key-change.ts';
import { keyRange } from '../../../../src/core/key-range.ts';
import { isRecordKey } from '../../../../src/core/ring/record-keys.ts';
import { lockOf } from '../../../../src/core/versions/lock.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import type * as api from '../../../../src/replication/coordinator/api.ts';
import { incrementBy, patchWith } from '../../../support/requests.ts';
import { set } from '../../../support/transactions.ts';
import { checkLocksAtRest } from '../../checkers/locks.ts';
import type { WriteEvent } from '../../history.ts';
import type { Operation } from '../../linearizability/model.ts';
import type { ModelItem, TransactionInput, TransactionOutput } from '../../linearizability/transacted-keys.ts';
import { bucketKindOf, bucketName } from '../../planning/key-names.ts';
import type { Simulation } from '../../simulation.ts';
import type { Minted, MintedChange } from '../../world/observed-store.ts';
import { LABEL } from '../../world/world.ts';
import { CutRecorder } from '../backups/cut-recorder.ts';
import { send } from '../settings/call.ts';
import type { Workload } from '../workload.ts';
import { type DrawnItem, KEYS, type TransactionCall, writtenKeysOf } from './transaction-plan.ts';
import { checkCut, type Outcome, valueOfWrite, witnessOf } from './whole-cuts.ts';

/** The third one is deleted in some runs, so the model knows nothing of its keys. */
const BUCKETS = ['left', 'right', 'doomed'] as const;
const TIMEOUT_MS = 2000;
const FEED_WAIT_MS = 500;
/** Beyond the time for which an owner may be late to vote. */
const LAST_READS_MS = 60_000;

type Judged = Operation<TransactionInput, TransactionOutput>;

interface Sent extends Omit<Judged, 'returned'> {
  readonly group: number;
  returned: Judged['returned'];
  /** The attempts that may have been applied, or may still be. */
  inDoubt: number;
  /** The ETags and fences of the first response. */
  versions?: string;
  /** The time of its first success, or else of its last failure. */
  toldMs?: number;
}

/** A write, as the product and as the model take it. */
interface Write {
  readonly call: TransactionCall;
  readonly items: readonly api.TransactionItem[];
  readonly modelled: readonly ModelItem[];
  readonly witnesses: number;
  readonly sent: Sent;
  readonly onDone?: (() => void) | undefined;
}

/** Transactions, beside single requests, listings and a feed of their keys. `checkLinearizableKeys` judges the history. */
export class TransactingClients implements Workload {
  readonly events: WriteEvent[] = [];
  private readonly sent: Sent[] = [];
  /** The last acknowledged write of each key that has left a value. */
  private readonly written = new Map<string, { readonly id: number; readonly dot: Dot }>();
  private readonly calls: readonly TransactionCall[];
  private readonly writes: Write[] = [];
  /** The calls under way whose interruption is yet to come. */
  private readonly armed = new Set<TransactionCall>();
  private readonly recorder: CutRecorder;
  private moment = 0;
  private waitingRetries = 0;
  private hasBuckets = false;
  private isOver = false;

  constructor(private readonly simulation: Simulation) {
    this.calls = simulation.plan.transactionCalls ?? [];
    this.recorder = new CutRecorder(simulation);
  }

  /** A write that is known not to have been applied is left out, so that the check fails if it was. */
  get history(): readonly (Judged & { readonly key: string })[] {
    const counted = this.sent.filter(({ returned, inDoubt }) => returned !== undefined || inDoubt > 0);
    return counted.map((one) => ({ ...one, key: `group ${one.group} of the transactions` }));
  }

  owns(key: ObjectKey): boolean {
    return isRecordKey(key) || BUCKETS.some((bucket) => bucket === bucketKindOf(key));
  }

  minted(event: Minted, { added }: MintedChange): void {
    this.events.push({ ...event, atMs: this.simulation.world.nowMs, name: '', operation: undefined });
    const members = lockOf(added[0])?.commit?.members.map(({ key }) => key) ?? [];
    for (const call of this.armed)
      if (writtenKeysOf(call).every((key) => members.includes(this.named(call.group, key).key))) this.interrupt(call);
  }

  begin(): void {
    const { simulation, calls } = this;
    if (calls.length === 0) return;
    const created = new Set<number>();
    for (const at of BUCKETS.keys())
      this.createBucket(at, 0, () => {
        this.hasBuckets = created.add(at).size === BUCKETS.length;
        if (this.hasBuckets) this.follow('beginning', this.moment++, 0);
      });
    for (const call of calls)
      simulation.world.schedule(call.atMs, LABEL.operation, () => this.hasBuckets && this.run(call));
    if (simulation.plan.transactionCuts)
      this.recorder.recordFor(Math.max(...calls.map(({ atMs }) => atMs)) + TIMEOUT_MS);
  }

  /** The locks must go by themselves. The last reads then show what has become of every write. */
  async finish(): Promise<void> {
    this.isOver = true;
    if (!this.hasBuckets) return;
    const { simulation } = this;
    await simulation.until(LAST_READS_MS, () => this.waitingRetries === 0);
    await this.checkCuts();
    await checkLocksAtRest(simulation);
    const groups = new Set(this.calls.map(({ group }) => group));
    const unread = new Set([...groups].flatMap((group) => KEYS.map((key) => ({ group, key }))));
    const endMs = simulation.world.nowMs + LAST_READS_MS;
    for (
      let turn = 0;
      unread.size > 0 && simulation.world.nowMs < endMs && simulation.violations.length === 0;
      turn++
    ) {
      const node = simulation.members[turn % simulation.members.length]?.index ?? 0;
      for (const one of unread) this.read(node, one.group, [one.key], TIMEOUT_MS, () => unread.delete(one));
      await simulation.until(TIMEOUT_MS, () => unread.size === 0);
    }
    if (unread.size === 0 || simulation.violations.length > 0) return;
    const excuse = simulation.isTimeSteady ? undefined : 'the time was set back';
    simulation.violatedUnless(excuse, 'liveness', `${unread.size} keys of transactions cannot be read after healing`);
  }

  private async checkCuts(): Promise<void> {
    const { simulation, recorder, writes } = this;
    const { transactionCuts = 0 } = simulation.plan;
    const outcomes = writes.map(
      ({ call, witnesses, sent: { returned, inDoubt, toldMs = Number.POSITIVE_INFINITY } }): Outcome => ({
        ...{ id: call.id, witnesses },
        committedMs: returned === undefined ? Number.POSITIVE_INFINITY : toldMs,
        failedMs: returned === undefined && inDoubt === 0 ? toldMs : Number.POSITIVE_INFINITY,
      }),
    );
    const ranges = [0, 1].map((at) => keyRange(this.bucket(at), {}));
    for await (const cut of recorder.cuts(transactionCuts, (key) => this.owns(key)))
      checkCut(simulation, cut, ranges, outcomes);
  }

  private interrupt(call: TransactionCall): void {
    const { world, faults, tally } = this.simulation;
    this.armed.delete(call);
    if (call.interruption === undefined) return;
    const { afterMs, fault, probes } = call.interruption;
    const probeOn = ([probe, ...rest]: readonly TransactionCall[]): void => {
      if (probe !== undefined && !this.isOver) this.run(probe, () => probeOn(rest));
    };
    world.schedule(afterMs, LABEL.fault, () => {
      if (this.simulation.healed) return;
      tally.note('a coordinator was struck at its commit');
      faults.strike(fault);
      probeOn(probes);
    });
  }

  /** `onDone` is called once a read or a write has succeeded. */
  private run(call: TransactionCall, onDone?: () => void): void {
    const { id, kind, group, items, timeoutMs, nodes } = call;
    const [node = 0] = nodes;
    const keys = items.map(({ key }) => key);
    if (kind === 'get' || kind === 'together') return this.read(node, group, keys, timeoutMs, onDone);
    if (kind === 'list') return this.list(node, group, id % 2, timeoutMs);
    if (kind === 'drop' || kind === 'renew') return this.deleteThirdBucket(node, kind === 'renew');
    const write = { ...this.writeOf(call), onDone };
    this.writes.push(write);
    if (call.interruption !== undefined) this.armed.add(call);
    // Retries are recognised only if the clocks do not jump.
    this.attempt(write, this.simulation.isTimeSteady ? nodes : [node]);
  }

  private writeOf(call: TransactionCall): Write {
    const { id, kind, group, hasThirdBucket, hasWitnesses } = call;
    const both = call.items.map((item) => this.itemOf(call, item));
    const modelled = both.map(([, item]) => item);
    const mayGrow = kind === 'transact' && writtenKeysOf(call).length > 0;
    const witnesses = (hasWitnesses && mayGrow ? [0, 1] : []).map((at) =>
      set(`${this.bucket(at)}/${witnessOf(id)}`, String(valueOfWrite(id))),
    );
    const third = hasThirdBucket && mayGrow ? [set(`${this.bucket(2)}/t${group}/0`, 'x')] : [];
    const sent = this.note(group, { kind: 'write', id, items: modelled }, this.moment++);
    for (const { key, ttlMs } of call.items)
      if (ttlMs !== undefined) this.note(group, { kind: 'expire', id, key }, sent.calledAt).inDoubt++;
    const items = [...both.map(([item]) => item), ...witnesses, ...third];
    return { call, items, modelled, witnesses: witnesses.length, sent };
  }

  private itemOf({ id, group }: TransactionCall, drawn: DrawnItem): readonly [api.TransactionItem, ModelItem] {
    const { key, op, by, ttlMs } = drawn;
    const last = this.written.get(`${group} ${key}`);
    const when = drawn.when === 'written' ? (last?.id ?? 'absent') : drawn.when;
    const condition: Condition | undefined =
      typeof when === 'number' ? { kind: 'written-by', dots: last ? [last.dot] : [] } : when && { kind: when };
    const put = valueOfWrite(id);
    const changes = {
      put: [set('/', String(put)).change, { put, expires: ttlMs !== undefined }],
      patch: [patchWith([{ op: 'replace', path: '', value: put }]), { patch: put }],
      delete: [DELETE, 'delete'],
      add: [incrementBy(by, { min: 0 }), { add: by }],
      check: [undefined, 'check'],
    } as const;
    const [change, modelled] = changes[op];
    return [
      { ...this.named(group, key), change, condition, ttlMs },
      { key, change: modelled, when },
    ];
  }

  private attempt(write: Write, [node, ...others]: readonly number[]): void {
    if (node === undefined) return;
    const { simulation } = this;
    const { call, items, modelled, sent } = write;
    // Checks are not remembered, so a retry would be another request.
    const isKeyed = call.nodes.length > 1 && modelled.some(({ change }) => change !== 'check');
    const hasRetry = isKeyed && others.length > 0;
    if (hasRetry) this.waitingRetries++;
    const retry = simulation.onceWithin(call.retryMs, () => {
      if (!hasRetry) return;
      this.waitingRetries--;
      this.attempt(write, others);
    });
    const machine = simulation.machine(node);
    if (machine.node?.membership.view === undefined) return;
    const calledAt = this.moment++;
    const idempotencyKey = isKeyed ? `t${call.id}` : undefined;
    sent.inDoubt++;
    simulation.say(
      machine.id,
      () => `is asked for ${call.kind} #${call.id} in group ${call.group}: ${JSON.stringify(modelled)}`,
    );
    machine
      .ask(async ({ keys }, leftOf) => {
        const request = { items, idempotencyKey, timeoutMs: leftOf(call.timeoutMs) };
        return call.kind === 'single' ? writeSingle(keys, request) : (await keys.transact(request)).items;
      })
      .then(
        (results) => this.onApplied(write, results),
        (error: unknown) => this.onFailed(write, error, calledAt),
      )
      .then(retry);
  }

  private onApplied({ call, modelled, sent, onDone }: Write, all: readonly api.ItemResult[]): void {
    const { simulation } = this;
    const results = all.slice(0, modelled.length);
    const versions = JSON.stringify(
      results.map((one) => (one.kind === 'written' ? [one.written.dot, one.written.fencingToken, one.sum] : one.kind)),
    );
    simulation.say('client', `#${call.id} is applied: ${versions}`);
    if (sent.versions !== undefined) simulation.tally.note('the retry of a transaction got its results');
    sent.versions ??= versions;
    if (versions !== sent.versions || results.some(({ kind }) => kind === 'lost'))
      simulation.violated('agreement', `transaction #${call.id} has returned ${sent.versions}, and then ${versions}`);
    for (const [at, result] of results.entries())
      if (result.kind === 'written' && sent.returned === undefined)
        this.written.set(`${call.group} ${modelled[at]?.key}`, { id: call.id, dot: result.written.dot });
    const sums = results.flatMap((one) => (one.kind === 'written' ? (one.sum ?? []) : []));
    if (sent.returned === undefined) sent.toldMs = simulation.world.nowMs;
    sent.returned ??= { at: this.moment++, output: sums };
    if (call.kind === 'transact') simulation.tally.note('a transaction was committed');
    if (call.kind === 'transact' && simulation.plan.shape.upgraded)
      simulation.tally.note('a transaction was committed after an upgrade');
    if (all.at(-1)?.kind === 'lost') simulation.tally.note('a result of a transaction was lost with its bucket');
    if (call.items.some(({ op }) => op === 'patch')) simulation.tally.note('a key of transactions was patched');
    this.armed.delete(call);
    onDone?.();
  }

  private onFailed({ call, modelled, sent }: Write, error: unknown, calledAt: number): void {
    const { simulation } = this;
    if (!(error instanceof StoreError)) return simulation.unreadable(error);
    const { code, details, message } = error;
    simulation.say('client', `#${call.id}: ${code} ${details.outcome} (${message})`);
    simulation.tally.note(`a transaction ended with ${code}`);
    if (details.outcome === 'not_applied') sent.inDoubt--;
    if (sent.returned === undefined) sent.toldMs = simulation.world.nowMs;
    this.armed.delete(call);
    if (code === 'idempotency-mismatch' || code === 'wrong-type')
      simulation.violated('agreement', `#${call.id}: ${message}`);
    const item = code === 'precondition-failed' || code === 'not-found' ? modelled[details.item ?? 0] : undefined;
    if (item !== undefined) this.answer(call.group, { kind: 'refusal', id: call.id, item }, calledAt, []);
  }

  private read(node: number, group: number, keys: readonly number[], timeoutMs: number, onDone?: () => void): void {
    const calledAt = this.moment++;
    const named = keys.map((key) => this.named(group, key));
    const [only] = named;
    send(
      this.simulation,
      node,
      `read ${keys} of group ${group}`,
      async (serving) =>
        only !== undefined && named.length === 1
          ? [await serving.keys.get({ ...only, timeoutMs })]
          : serving.keys.getTogether({ keys: named, timeoutMs }),
      (results) => {
        this.answer(group, { kind: 'read', keys }, calledAt, results.map(numberIn));
        if (keys.length > 1) this.simulation.tally.note('several keys were read at one moment');
        onDone?.();
      },
    );
  }

  private mayExpire(group: number, key: number): boolean {
    return this.sent.some((one) => one.group === group && one.input.kind === 'expire' && one.input.key === key);
  }

  /**
   * A listing is no snapshot: it counts as a read of each key. But it hides a value that has expired by the clock of its
   * own node, although the owners may not have agreed on that yet.
   */
  private list(node: number, group: number, bucket: number, timeoutMs: number): void {
    const calledAt = this.moment++;
    const request = { bucket: this.bucket(bucket), prefix: `t${group}/`, limit: 10, values: true, timeoutMs };
    send(
      this.simulation,
      node,
      `list group ${group} in ${request.bucket}`,
      ({ keys }) => keys.list(request),
      ({ entries, isComplete, cursor }) => {
        if (!isComplete || cursor !== undefined) return;
        if (entries.length > 0) this.simulation.tally.note('a listing showed keys of transactions');
        for (const key of KEYS.filter((one) => one % 2 === bucket)) {
          const value = numberIn(entries.find((entry) => entry.key === this.named(group, key).key)?.found);
          if (value === null && this.mayExpire(group, key)) continue;
          this.answer(group, { kind: 'read', keys: [key] }, calledAt, [value]);
        }
      },
    );
  }

  /** Each value in the feed of the first bucket counts as a read, at any time since the reader has had its cursor. */
  private follow(since: string, sinceAt: number, turn: number): void {
    const { simulation } = this;
    if (this.isOver || simulation.healed || simulation.plan.seed % 2 === 1) return;
    const request = { bucket: this.bucket(0), prefix: undefined, since };
    let next = { since, sinceAt };
    const goOn = simulation.onceWithin(2 * FEED_WAIT_MS, () => this.follow(next.since, next.sinceAt, turn + 1));
    send(
      simulation,
      turn % simulation.plan.shape.nodes,
      'follow the transactions',
      ({ api: { feeds } }) => feeds.next(request, feeds.begin(request), FEED_WAIT_MS),
      ({ events, cursor }) => {
        for (const event of events) {
          if (event.kind !== 'change' || !event.entry.key.startsWith('t')) continue;
          const [group = 0, key = 0] = event.entry.key.slice(1).split('/').map(Number);
          this.answer(group, { kind: 'read', keys: [key] }, sinceAt, [numberIn(event.entry.found)]);
          simulation.tally.note('a feed showed a key of a transaction');
        }
        if (cursor !== since) next = { since: cursor, sinceAt: this.moment++ };
        simulation.later(1, goOn);
      },
    );
  }

  private createBucket(at: number, node: number, onDone?: () => void): void {
    const bucket = this.bucket(at);
    send(
      this.simulation,
      node,
      `create ${bucket}`,
      ({ api }) => api.putBucket(bucket, { conflict: 'refuse' }, TIMEOUT_MS),
      onDone,
    );
  }

  private deleteThirdBucket(node: number, isRenewed: boolean): void {
    const renew = () => isRenewed && this.createBucket(2, node);
    send(
      this.simulation,
      node,
      'delete the third bucket',
      ({ api }) => api.deleteBucket(this.bucket(2), TIMEOUT_MS),
      renew,
    );
  }

  private bucket(at: number): string {
    return bucketName(this.simulation.plan, BUCKETS[at] ?? '');
  }

  private named(group: number, key: number) {
    return { bucket: this.bucket(key % 2), key: `t${group}/${key}` };
  }

  private answer(group: number, input: TransactionInput, calledAt: number, output: TransactionOutput): void {
    this.note(group, input, calledAt).returned = { at: this.moment++, output };
  }

  private note(group: number, input: TransactionInput, calledAt: number): Sent {
    const sent = { process: this.sent.length, group, input, calledAt, returned: undefined, inDoubt: 0 };
    this.sent.push(sent);
    return sent;
  }
}

function numberIn(result: Pick<api.GetResult, 'siblings'> | undefined): number | null {
  const [found] = result?.siblings ?? [];
  return found === undefined ? null : Number(Buffer.from(found.value));
}

async function writeSingle(
  keys: api.KeyApi,
  { items: [item], ...options }: api.TransactionRequest,
): Promise<readonly api.ItemResult[]> {
  if (item?.change === undefined) return [];
  const { change } = item;
  const result = await keys.write({
    ...item,
    ...options,
    change,
    context: undefined,
    returnValue: change.kind === 'operate',
  });
  if (change.kind === 'delete' || result.written === undefined) return [{ kind: 'deleted' }];
  const sum = change.kind === 'operate' ? Number(Buffer.from(result.written.value)) : undefined;
  return [{ kind: 'written', written: result.written, sum }];
}
