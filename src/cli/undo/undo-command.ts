import { setImmediate } from 'node:timers/promises';
import { bucketPath } from '../../client/calls/object-path.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { keyOf } from '../../core/ids.ts';
import { keyRange } from '../../core/key-range.ts';
import { BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import { describeFolder, FolderReader } from '../../features/backups/folders/follower-folder.ts';
import { Replay } from '../../features/backups/folders/replay.ts';
import { latestStateOf } from '../../features/backups/restored-cluster.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { isoDate } from '../../platform/encoding/date-text.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { bulkClientOf } from '../data/bulk-client.ts';
import { ClusterClock } from '../data/cluster-clock.ts';
import { KeyErrors } from '../data/key-errors.ts';
import { EXIT } from '../exit-codes.ts';
import { openMoment, readMoments } from '../follow/read-moments.ts';
import type { GivenTime } from '../follow/time-option.ts';
import { countOf } from '../progress.ts';
import type { UrlOptions } from '../remote-command.ts';
import { LiveLines, print, say } from '../terminal.ts';
import { BegunKeys } from './begun-keys.ts';
import { type BucketPlan, planBucket } from './bucket-undo.ts';
import { type ChangedKey, type ChangedKeys, changedKeys } from './changed-keys.ts';
import { readExceptions } from './except-file.ts';
import { KeyUndo, type Verdict } from './key-undo.ts';
import { type LaterWrites, laterWrites, QUIET_MS } from './later-writes.ts';
import { UndoReport } from './undo-report.ts';

export interface UndoOptions extends UrlOptions {
  readonly from: string;
  readonly since: GivenTime;
  readonly until?: GivenTime;
  readonly prefix?: string;
  readonly except?: string;
  readonly list?: true;
  readonly yes?: true;
}

/** What the folder says of the keys. */
interface Changes {
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly bucketPlan: BucketPlan;
  readonly later: LaterWrites;
  readonly keys: () => Iterable<ChangedKeys>;
}

/**
 * Puts back the keys that have changed between two moments, unless they have changed again. Without `yes`, it only prints
 * its plan. Returns the exit code. Errors: ClientError, FatalError.
 */
export async function undo(bucket: string, options: UndoOptions): Promise<number> {
  const { from, since, until, yes } = options;
  bucketPath(bucket);
  if (yes && !(since.isAbsolute && until?.isAbsolute))
    throw new FatalError('--yes: expected --since and --until as times, which the plan prints', EXIT.usage);
  if (since.ms >= (until?.ms ?? Date.now()))
    throw new FatalError('--since: expected a time before --until', EXIT.usage);
  const isExcepted = await readExceptions(options.except);
  const client = await bulkClientOf(options.url, { batch: true });
  if ((await describeFolder(from)).cluster !== (await client.cluster()).creation)
    throw new FatalError(`${from} follows another cluster: use \`dump --from\` and \`load\``, EXIT.usage);
  const { checksum32 } = await loadHashes();
  const range = keyRange(bucket, { prefix: options.prefix });
  const nowMs = Date.now();
  const moments = await readMoments(new FolderReader(from, checksum32), nowMs);
  const [sinceMs, untilMs] = [moments.require(since.ms).atMs, moments.require(until?.ms ?? nowMs).atMs];
  if (!moments.isCurrent)
    throw new FatalError(
      `${from} does not show what has changed up to now: its follower and the nodes must be running`,
      EXIT.incomplete,
    );
  const replay = new Replay(moments, checksum32, range);
  try {
    const before = new BackedUpKeys(await openMoment(replay, sinceMs));
    const after = new BackedUpKeys(await openMoment(replay, untilMs));
    const states = { since: before.state, until: after.state, latest: latestStateOf(moments.require().copies) };
    const changes: Changes = {
      sinceMs,
      untilMs,
      bucketPlan: await planBucket(client, { bucket, prefix: options.prefix }, states),
      later: await laterWrites(moments, { atMs: untilMs, keys: after }, range, checksum32),
      keys: () => changedKeys(before, after, range),
    };
    const run = new Undo(client, bucket, changes, isExcepted, await ClusterClock.of(options.url), options);
    return await (yes ? run.write() : run.showPlan());
  } finally {
    await replay.close();
  }
}

const LWW = 'the last write wins in this bucket, so an undo would overwrite a write that races with it';

class Undo {
  private readonly errors = new KeyErrors();
  private readonly keys: KeyUndo;
  private readonly report: UndoReport;

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly changes: Changes,
    private readonly isExcepted: (key: string) => boolean,
    private readonly clock: ClusterClock,
    { from, yes, list }: UndoOptions,
  ) {
    const begun = new BegunKeys(from, `${bucket} ${changes.sinceMs} ${changes.untilMs}`);
    this.keys = new KeyUndo(client, bucket, changes.later, begun, clock);
    this.report = new UndoReport(yes ? 'done' : 'plan', list === true);
  }

  async showPlan(): Promise<number> {
    const { bucket, changes, report } = this;
    const [since, until] = [isoDate(changes.sinceMs), isoDate(changes.untilMs)];
    await print(`This undoes every change between ${since} and ${until}, good ones too.\n`);
    const properties = { ...changes.bucketPlan.properties, ...changes.bucketPlan.limits };
    const hasProperties = Object.keys(properties).length > 0;
    if (hasProperties) await print(`${bucket} was deleted, and gets back ${JSON.stringify(properties)}\n`);
    await this.forEachKey('planning', async (changed) => (await this.plan(changed))?.verdict);
    if (changes.bucketPlan.isLww) say(`warning: ${LWW}. Stop the clients of these keys first`);
    const next = `Nothing was written. To undo, repeat the command with --since ${since} --until ${until} --yes\n`;
    return this.end(report.hasWrites || hasProperties ? next : '');
  }

  async write(): Promise<number> {
    const { bucketPlan, later } = this.changes;
    if (bucketPlan.isLww) await this.requireQuiet();
    await this.configure(bucketPlan.properties);
    let raced: string | undefined;
    await this.forEachKey(
      'undoing',
      async (changed) => {
        const plan = await this.plan(changed);
        const isNews = plan?.verdict === 'changed' && later.isComplete && !later.keys.has(changed.key);
        if (bucketPlan.isLww && isNews) raced = keyOf(changed.key);
        return plan?.write === undefined || (await plan.write()) ? plan?.verdict : 'changed';
      },
      () => {
        if (raced !== undefined) throw stillWritten(raced);
      },
    );
    await this.configure(bucketPlan.limits);
    return this.end('');
  }

  private plan(changed: ChangedKey): ReturnType<KeyUndo['plan']> {
    return this.isExcepted(keyOf(changed.key)) ? Promise.resolve({ verdict: 'excepted' }) : this.keys.plan(changed);
  }

  /** The writes of an earlier run of this undo do not count. Errors: FatalError. */
  private async requireQuiet(): Promise<void> {
    const { later, keys } = this.changes;
    if (!later.isRecentComplete)
      throw new FatalError(`${LWW}, and the backup has just had a gap: repeat the command soon`, EXIT.incomplete);
    for (const { changed } of later.recent.size === 0 ? [] : keys()) {
      const recent = changed.filter(({ key }) => later.recent.has(key));
      const plans = await Promise.all(recent.map((one) => this.plan(one)));
      const busy = recent.find((_, index) => ![undefined, 'back', 'excepted'].includes(plans[index]?.verdict));
      if (busy !== undefined) throw stillWritten(keyOf(busy.key));
    }
  }

  private async forEachKey(
    what: string,
    treat: (changed: ChangedKey) => Promise<Verdict | undefined>,
    afterGroup = (): void => {},
  ): Promise<void> {
    const { report, errors } = this;
    const status = new LiveLines({ isDelayed: true });
    let count = 0;
    try {
      for (const { compared, changed } of this.changes.keys()) {
        await this.clock.refresh();
        const outcomes = await Promise.allSettled(changed.map(treat));
        for (const [index, { key }] of changed.entries()) {
          const outcome = outcomes[index];
          if (outcome?.status === 'rejected') errors.report(JSON.stringify(keyOf(key)), outcome.reason);
          else if (outcome?.value !== undefined) report.add(keyOf(key), outcome.value);
        }
        count += compared;
        await report.flush();
        status.show([`${what} ${this.bucket}: ${countOf(count, 'key')} compared, ${report.summary}`]);
        errors.checkLimit();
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
    await this.client.bucket(this.bucket).configure(properties);
    await print(`${this.bucket} has these properties again: ${JSON.stringify(properties)}\n`);
  }

  private async end(next: string): Promise<number> {
    const { count } = this.errors;
    const failed = count === 0 ? '' : `, ${count} failed: repeat the command`;
    await print(`${this.bucket}: ${this.report.summary}${failed}\n${next}`);
    return count === 0 ? EXIT.ok : EXIT.error;
  }
}

function stillWritten(key: string): FatalError {
  const advice = `stop them, wait ${QUIET_MS / 1000} s, and repeat the command`;
  return new FatalError(`${LWW}, and clients still write to ${JSON.stringify(key)}: ${advice}`, EXIT.unmet);
}
