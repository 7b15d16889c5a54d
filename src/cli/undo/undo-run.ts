import { setImmediate } from 'node:timers/promises';
import { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { keyOf } from '../../core/ids.ts';
import { NEXT_POLL_MS } from '../../features/backups/folders/moments.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { ClusterClock } from '../data/cluster-clock.ts';
import { reportDelay } from '../data/key-errors.ts';
import { EXIT } from '../exit-codes.ts';
import { countOf } from '../progress.ts';
import { LiveLines, say } from '../terminal.ts';
import type { BegunKeys } from './begun-keys.ts';
import type { BucketPlan } from './bucket-undo.ts';
import type { ChangedKey, ChangedKeys } from './changed-keys.ts';
import { type KeyPlan, KeyUndo, type Verdict } from './key-undo.ts';
import { KeyWrites } from './key-writes.ts';
import { type LaterWrites, QUIET_MS } from './later-writes.ts';
import { Races } from './races.ts';
import type { SplitTransactions } from './split-transactions.ts';
import type { KeyOutcome, UndoReport } from './undo-report.ts';
import { livePreviews, previewsOf } from './value-previews.ts';

/** What the runs of all buckets share. */
export interface UndoDeps {
  /** The same for each repetition. */
  readonly id: string;
  readonly client: QuorateClient;
  readonly clock: ClusterClock;
  readonly later: LaterWrites;
  readonly splits: SplitTransactions;
  readonly isExcepted: (key: string) => boolean;
  readonly report: UndoReport;
}

export interface BucketToUndo extends BucketPlan {
  readonly name: string;
  readonly begun: BegunKeys;
  readonly keys: () => Iterable<ChangedKeys>;
}

interface TreatedKey {
  readonly changed: ChangedKey;
  readonly outcome: KeyOutcome;
}

/** Its keys are reported once the folder shows whether clients' writes have raced with its own. */
interface WrittenGroup {
  readonly keys: readonly TreatedKey[];
  readonly endMs: number;
}

/** So many groups may be ahead of the folder. Their values stay in memory. */
const UNCONFIRMED_MAX = 8;
const LWW = 'the last write wins in this bucket, so an undo would overwrite a write that races with it';

/** Goes through the changed keys of one bucket, group by group. Errors of all methods: ClientError, FatalError. */
export class UndoRun {
  private readonly keys: KeyUndo;
  private readonly races: Races;
  private readonly unconfirmed: WrittenGroup[] = [];
  /** A key that a client has written since the start, in a bucket where the last write wins. */
  private busy: string | undefined;

  constructor(
    private readonly deps: UndoDeps,
    private readonly bucket: BucketToUndo,
  ) {
    const { id, client, later, clock } = deps;
    const retries = new BulkRetries(reportDelay);
    const writes = new KeyWrites(client, bucket.name, bucket.begun, retries, id);
    this.keys = new KeyUndo(client, bucket.name, later, bucket.begun, clock, writes, retries);
    this.races = new Races({ client, later, writes, retries }, bucket);
  }

  get setsProperties(): boolean {
    return Object.keys({ ...this.bucket.properties, ...this.bucket.limits }).length > 0;
  }

  async showPlan(): Promise<void> {
    const { name, properties, limits, isLww } = this.bucket;
    if (this.setsProperties)
      await this.deps.report.tell(`${name} was deleted, and gets back ${JSON.stringify({ ...properties, ...limits })}`);
    const planOne = async (changed: ChangedKey) => {
      const plan = await this.plan(changed);
      return plan && this.outcomeOf(changed, plan);
    };
    for await (const group of this.groups('planning')) await this.report(await this.treatAll(group, planOne));
    if (isLww) say(`warning: ${name}: ${LWW}. Stop the clients of these keys first`);
  }

  /** Plans the keys that transactions may have written, and reports nothing. */
  async planTransactions(): Promise<void> {
    const { splits } = this.deps;
    const planOne = async (changed: ChangedKey): Promise<void> => {
      this.noteForTransactions(changed, (await this.plan(changed))?.verdict);
    };
    for await (const group of this.groups('planning'))
      await Promise.all(group.filter((one) => splits.concerns(one)).map(planOne));
  }

  /** Call it before any bucket is written. The writes of an earlier run of this undo do not count. */
  async requireQuiet(): Promise<void> {
    const [{ later }, { name, isLww, keys }] = [this.deps, this.bucket];
    if (!isLww) return;
    if (!later.isRecentComplete)
      throw new FatalError(
        `${name}: ${LWW}, and the backup has just had a gap: repeat the command soon`,
        EXIT.incomplete,
      );
    for (const { changed } of later.recent.size === 0 ? [] : keys()) {
      const recent = changed.filter(({ key }) => later.recent.has(key));
      const plans = await Promise.all(recent.map((one) => this.plan(one)));
      const busy = recent.find((_, index) => ![undefined, 'back', 'excepted'].includes(plans[index]?.verdict));
      if (busy !== undefined) throw this.stillWritten(keyOf(busy.key));
    }
  }

  async write(): Promise<void> {
    const { properties, limits } = this.bucket;
    await this.configure(properties);
    for await (const group of this.groups('undoing')) {
      const keys = await this.treatAll(group, (changed) => this.writeOne(changed));
      this.unconfirmed.push({ keys, endMs: await this.deps.later.nowMs() });
      await this.confirm(UNCONFIRMED_MAX);
      if (this.busy !== undefined) break;
    }
    await this.confirm(0);
    if (this.busy !== undefined) throw this.stillWritten(this.busy);
    await this.configure(limits);
  }

  private async writeOne(changed: ChangedKey): Promise<KeyOutcome | undefined> {
    const { later } = this.deps;
    const plan = await this.plan(changed);
    if (plan === undefined) return undefined;
    if (this.bucket.isLww && plan.verdict === 'changed' && later.isCompleteFor(changed.partition)) {
      const { firstMs = Infinity } = later.writers.clientWritesOf(changed.key) ?? {};
      if (firstMs > later.startMs) this.busy = keyOf(changed.key);
    }
    const outcome = await this.outcomeOf(changed, plan);
    return plan.write === undefined || (await plan.write()) ? outcome : { ...outcome, verdict: 'changed' };
  }

  /** Reports the groups that the folder covers, and waits for it until at most `leftMax` are left. */
  private async confirm(leftMax: number): Promise<void> {
    const { unconfirmed, deps } = this;
    for (const group of [...unconfirmed]) {
      if (unconfirmed.length <= leftMax && !this.isCovered(group)) return;
      if (!(await deps.later.readUntil(() => this.isCovered(group)))) {
        await this.report(unconfirmed.flatMap(({ keys }) => keys));
        const problem = 'the backup does not show whether clients have written these keys meanwhile';
        throw new FatalError(`${this.bucket.name}: ${problem}: repeat the command once it is current`, EXIT.incomplete);
      }
      unconfirmed.shift();
      const outcomes = new Map(group.keys.map(({ changed, outcome }) => [changed, outcome]));
      await this.report(await this.treatAll([...outcomes.keys()], (one) => this.afterRaces(one, outcomes.get(one))));
    }
  }

  /** The follower's clock may be ahead of this one, so the writes themselves must show too, unless they were lost. */
  private isCovered({ keys, endMs }: WrittenGroup): boolean {
    const { coveredMs, writers } = this.deps.later;
    const isShown = ({ changed: { key }, outcome: { verdict } }: TreatedKey): boolean =>
      (verdict !== 'put' && verdict !== 'delete') ||
      writers.ownWritesOf(key).length > 0 ||
      writers.clientWritesOf(key) !== undefined;
    return coveredMs >= endMs + NEXT_POLL_MS || (coveredMs >= endMs && keys.every(isShown));
  }

  private async afterRaces(changed: ChangedKey, outcome: KeyOutcome | undefined): Promise<KeyOutcome | undefined> {
    if (outcome === undefined || outcome.verdict === 'excepted') return outcome;
    const hasRaced = await this.races.resolve(changed, outcome.verdict === 'put');
    if (hasRaced) return { ...outcome, verdict: outcome.verdict === 'changed' ? 'changed' : 'raced' };
    // The gap has begun since the plan, and may hide a delete that came before the write.
    return outcome.verdict === 'put' && this.keys.mayLackRemoval(changed) ? { ...outcome, verdict: 'gap' } : outcome;
  }

  private async plan(changed: ChangedKey): Promise<KeyPlan | undefined> {
    return this.deps.isExcepted(keyOf(changed.key)) ? { verdict: 'excepted' } : this.keys.plan(changed);
  }

  private async outcomeOf({ key, before }: ChangedKey, { verdict, live }: KeyPlan): Promise<KeyOutcome> {
    const { client, report } = this.deps;
    if (live === undefined || !report.listsAll) return { verdict };
    const found = await livePreviews(client, this.bucket.name, keyOf(key), live);
    return { verdict, values: { found, old: previewsOf(before) } };
  }

  /** Reads the folder's new end before each group. */
  private async *groups(what: string): AsyncGenerator<readonly ChangedKey[], void> {
    const [{ report, clock, later }, { name, keys }] = [this.deps, this.bucket];
    const status = new LiveLines({ isDelayed: true });
    let count = 0;
    try {
      for (const { compared, changed } of keys()) {
        if (changed.length > 0) {
          await Promise.all([clock.refresh(), later.read()]);
          yield changed;
        }
        count += compared;
        status.show([`${what} ${name}: ${countOf(count, 'key')} compared, ${report.summaryOf(name)}`]);
        // Yields to signals.
        await setImmediate();
      }
    } finally {
      status.show([]);
    }
  }

  /** Reports the keys that fail, and omits them. */
  private async treatAll(
    group: readonly ChangedKey[],
    treat: (changed: ChangedKey) => Promise<KeyOutcome | undefined>,
  ): Promise<readonly TreatedKey[]> {
    const { report } = this.deps;
    const results = await Promise.allSettled(group.map(treat));
    const treated = group.flatMap((changed, index) => {
      const result = results[index];
      if (result?.status === 'rejected') report.addFailure(this.bucket.name, keyOf(changed.key), result.reason);
      this.noteForTransactions(changed, result?.status === 'fulfilled' ? result.value?.verdict : 'failed');
      return result?.status === 'fulfilled' && result.value !== undefined ? { changed, outcome: result.value } : [];
    });
    await report.flush();
    return treated;
  }

  /** A key that clients have brought back to its old value has passed on what a transaction gave it. */
  private noteForTransactions(changed: ChangedKey, verdict: Verdict | 'failed' | undefined): void {
    const { splits, later } = this.deps;
    const isByClient = verdict === 'back' && later.writers.clientWritesOf(changed.key) !== undefined;
    splits.note(changed, isByClient ? 'changed' : verdict);
  }

  private async report(keys: readonly TreatedKey[]): Promise<void> {
    const { report } = this.deps;
    for (const { changed, outcome } of keys) report.add(this.bucket.name, keyOf(changed.key), outcome);
    await report.flush();
  }

  private async configure(properties: BucketPlan['properties']): Promise<void> {
    if (Object.keys(properties).length === 0) return;
    const { name } = this.bucket;
    await this.deps.client.bucket(name).configure(properties);
    await this.deps.report.tell(`${name} has these properties again: ${JSON.stringify(properties)}`);
  }

  private stillWritten(key: string): FatalError {
    const advice = `stop them, wait ${QUIET_MS / 1000} s, and repeat the command`;
    const problem = `${LWW}, and clients still write to ${JSON.stringify(key)}`;
    return new FatalError(`${this.bucket.name}: ${problem}: ${advice}`, EXIT.unmet);
  }
}
