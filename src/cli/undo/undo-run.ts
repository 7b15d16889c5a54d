import { setImmediate } from 'node:timers/promises';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { keyOf } from '../../core/ids.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { ClusterClock } from '../data/cluster-clock.ts';
import { EXIT } from '../exit-codes.ts';
import { countOf } from '../progress.ts';
import { LiveLines, say } from '../terminal.ts';
import type { BegunKeys } from './begun-keys.ts';
import type { BucketPlan } from './bucket-undo.ts';
import type { ChangedKey, ChangedKeys } from './changed-keys.ts';
import { type KeyPlan, KeyUndo } from './key-undo.ts';
import { type LaterWrites, QUIET_MS } from './later-writes.ts';
import type { KeyOutcome, UndoReport } from './undo-report.ts';
import { livePreviews, previewsOf } from './value-previews.ts';

/** What the runs of all buckets share. */
export interface UndoDeps {
  readonly client: QuorateClient;
  readonly clock: ClusterClock;
  readonly later: LaterWrites;
  readonly isExcepted: (key: string) => boolean;
  readonly report: UndoReport;
}

export interface BucketToUndo extends BucketPlan {
  readonly name: string;
  readonly begun: BegunKeys;
  readonly keys: () => Iterable<ChangedKeys>;
}

const LWW = 'the last write wins in this bucket, so an undo would overwrite a write that races with it';

/** Goes through the changed keys of one bucket, group by group. Errors of all methods: ClientError, FatalError. */
export class UndoRun {
  private readonly keys: KeyUndo;

  constructor(
    private readonly deps: UndoDeps,
    private readonly bucket: BucketToUndo,
  ) {
    this.keys = new KeyUndo(deps.client, bucket.name, deps.later, bucket.begun, deps.clock);
  }

  get setsProperties(): boolean {
    return Object.keys({ ...this.bucket.properties, ...this.bucket.limits }).length > 0;
  }

  async showPlan(): Promise<void> {
    const { name, properties, limits, isLww } = this.bucket;
    if (this.setsProperties)
      await this.deps.report.tell(`${name} was deleted, and gets back ${JSON.stringify({ ...properties, ...limits })}`);
    await this.forEachKey('planning', async (changed) => {
      const plan = await this.plan(changed);
      return plan && this.outcomeOf(changed, plan);
    });
    if (isLww) say(`warning: ${name}: ${LWW}. Stop the clients of these keys first`);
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
    const [{ later }, { isLww, properties, limits }] = [this.deps, this.bucket];
    await this.configure(properties);
    let raced: string | undefined;
    await this.forEachKey(
      'undoing',
      async (changed) => {
        const plan = await this.plan(changed);
        if (plan === undefined) return undefined;
        const isNews = plan.verdict === 'changed' && later.isComplete && !later.keys.has(changed.key);
        if (isLww && isNews) raced = keyOf(changed.key);
        const outcome = await this.outcomeOf(changed, plan);
        return plan.write === undefined || (await plan.write()) ? outcome : { ...outcome, verdict: 'changed' };
      },
      () => {
        if (raced !== undefined) throw this.stillWritten(raced);
      },
    );
    await this.configure(limits);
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

  private async forEachKey(
    what: string,
    treat: (changed: ChangedKey) => Promise<KeyOutcome | undefined>,
    afterGroup = (): void => {},
  ): Promise<void> {
    const [{ report, clock }, { name, keys }] = [this.deps, this.bucket];
    const status = new LiveLines({ isDelayed: true });
    let count = 0;
    try {
      for (const { compared, changed } of keys()) {
        await clock.refresh();
        const outcomes = await Promise.allSettled(changed.map(treat));
        for (const [index, { key }] of changed.entries()) {
          const outcome = outcomes[index];
          if (outcome?.status === 'rejected') report.addFailure(name, keyOf(key), outcome.reason);
          else if (outcome?.value !== undefined) report.add(name, keyOf(key), outcome.value);
        }
        count += compared;
        await report.flush();
        status.show([`${what} ${name}: ${countOf(count, 'key')} compared, ${report.summaryOf(name)}`]);
        afterGroup();
        // Yields to signals.
        await setImmediate();
      }
    } finally {
      status.show([]);
    }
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
