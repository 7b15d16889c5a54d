import { bucketPath } from '../../client/calls/object-path.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { prefixRanges } from '../../core/key-range.ts';
import { FIRST_WITH_LOCKS } from '../../core/versions/lock.ts';
import { BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import { describeFolder, FolderReader } from '../../features/backups/folders/follower-folder.ts';
import { Replay } from '../../features/backups/folders/replay.ts';
import { latestStateOf } from '../../features/backups/restored-cluster.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { isoDate } from '../../platform/encoding/date-text.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { bulkClientOf } from '../data/bulk-client.ts';
import { ClusterClock } from '../data/cluster-clock.ts';
import { EXIT } from '../exit-codes.ts';
import { openMoment, readMoments } from '../follow/read-moments.ts';
import type { GivenTime } from '../follow/time-option.ts';
import type { UrlOptions } from '../remote-command.ts';
import { say } from '../terminal.ts';
import { BegunKeys } from './begun-keys.ts';
import { planBucket, requireKnownBucket } from './bucket-undo.ts';
import { changedKeys } from './changed-keys.ts';
import { readExceptions } from './except-file.ts';
import { undoIdOf } from './key-writes.ts';
import { LaterWrites } from './later-writes.ts';
import { SplitTransactions } from './split-transactions.ts';
import { type ReportOptions, UndoReport } from './undo-report.ts';
import { type UndoDeps, UndoRun } from './undo-run.ts';

export interface UndoOptions extends UrlOptions, ReportOptions {
  readonly from: string;
  readonly since: GivenTime;
  readonly until?: GivenTime;
  readonly prefix?: readonly string[];
  readonly except?: readonly string[];
  readonly splitTransactions?: true;
}

/**
 * Puts back the keys that have changed between two moments, unless they have changed again. Without `yes`, it only prints
 * its plan. All buckets are checked before any is written. Returns the exit code. Errors: ClientError, FatalError.
 */
export async function undo(names: readonly string[], options: UndoOptions): Promise<number> {
  const { from, since, until, prefix: prefixes = [''] } = options;
  const buckets = [...new Set(names)];
  for (const bucket of buckets) bucketPath(bucket);
  checkTimes(options);
  const isExcepted = await readExceptions(options.except ?? []);
  const client = await bulkClientOf(options.url, { batch: true });
  if ((await describeFolder(from)).cluster !== (await client.cluster()).creation)
    throw new FatalError(`${from} follows another cluster: use \`dump --from\` and \`load\``, EXIT.usage);
  const { checksum32 } = await loadHashes();
  const nowMs = Date.now();
  const moments = await readMoments(new FolderReader(from, checksum32), nowMs);
  const [sinceMs, untilMs] = [moments.require(since.ms).atMs, moments.require(until?.ms ?? nowMs).atMs];
  if (!moments.isCurrent)
    throw new FatalError(
      `${from} does not show what has changed up to now: its follower and the nodes must be running`,
      EXIT.incomplete,
    );
  const ranges = buckets.flatMap((bucket) => prefixRanges(bucket, prefixes));
  const replay = new Replay(moments, checksum32, ranges);
  try {
    const before = new BackedUpKeys(await openMoment(replay, sinceMs));
    const atUntil = await openMoment(replay, untilMs);
    const after = new BackedUpKeys(atUntil);
    const states = { since: before.state, until: after.state, latest: latestStateOf(moments.require().copies) };
    for (const bucket of buckets) await requireKnownBucket(client, bucket, [before, after]);
    const id = undoIdOf(sinceMs, untilMs);
    const later = new LaterWrites(new FolderReader(from, checksum32), { atMs: untilMs, keys: after }, ranges, id);
    await later.read();
    const hasTransactions =
      atUntil.some(({ identity }) => identity.format >= FIRST_WITH_LOCKS) &&
      buckets.some((bucket) => [before, after].some(({ state }) => consistencyOf(state, bucket) === 'linearizable'));
    const span = { since: { atMs: sinceMs, keys: before }, until: { atMs: untilMs, keys: after }, hasTransactions };
    const splits = new SplitTransactions(moments, checksum32, span, ranges);
    await splits.read();
    const times = { since: isoDate(sinceMs), until: isoDate(untilMs) };
    const report = new UndoReport(buckets, times, options);
    const deps = { id, client, clock: await ClusterClock.of(options.url), later, splits, isExcepted, report };
    const runs: UndoRun[] = [];
    for (const name of buckets) {
      const plan = await planBucket(client, { bucket: name, prefix: options.prefix?.[0] }, states);
      const begun = new BegunKeys(from, `${name} ${sinceMs} ${untilMs}`);
      const keys = () => changedKeys(before, after, prefixRanges(name, prefixes));
      runs.push(new UndoRun(deps, { ...plan, name, begun, keys }));
    }
    return await (options.yes ? write : showPlan)(runs, deps, options.splitTransactions === true);
  } finally {
    await replay.close();
  }
}

function checkTimes({ since, until, yes }: UndoOptions): void {
  if (yes && !(since.isAbsolute && until?.isAbsolute))
    throw new FatalError('--yes: expected --since and --until as times, which the plan prints', EXIT.usage);
  if (since.ms >= (until?.ms ?? Date.now()))
    throw new FatalError('--since: expected a time before --until', EXIT.usage);
}

type Reporting = Pick<UndoDeps, 'report' | 'splits'>;

const GAP = 'the backup has a gap between the two times, so it does not show whether this splits transactions';

async function showPlan(runs: readonly UndoRun[], { report, splits }: Reporting, maySplit: boolean): Promise<number> {
  const { since, until } = report.times;
  await report.tell(`This undoes every change between ${since} and ${until}, good ones too.`);
  for (const run of runs) await run.showPlan();
  const split = await splits.find();
  await report.printSplits(split);
  if (splits.writesAcrossGap) say(`warning: ${GAP}`);
  await report.printTotals();
  if (report.hasWrites || runs.some(({ setsProperties }) => setsProperties))
    await report.tell(`Nothing was written. To undo, repeat the command with --since ${since} --until ${until} --yes`);
  if (!maySplit && (splits.writesAcrossGap || split.some(({ isNew }) => isNew)))
    await report.tell('That writes nothing while transactions may be split, unless you add --split-transactions');
  return report.exitCode;
}

async function write(runs: readonly UndoRun[], reporting: Reporting, maySplit: boolean): Promise<number> {
  const { report, splits } = reporting;
  if (!maySplit && splits.mayBeAny) await requireWholeTransactions(runs, reporting);
  for (const run of runs) await run.requireQuiet();
  for (const run of runs) await run.write();
  const split = await splits.find();
  await report.printSplits(split);
  await report.printTotals();
  const isUnasked = !maySplit && split.some(({ isNew }) => isNew);
  return report.exitCode === EXIT.ok && isUnasked ? EXIT.unmet : report.exitCode;
}

/** Errors: FatalError (6), if the plan splits a transaction; FatalError (9), if the folder does not show that. */
async function requireWholeTransactions(runs: readonly UndoRun[], { report, splits }: Reporting): Promise<void> {
  for (const run of runs) await run.planTransactions();
  const split = (await splits.find()).filter(({ isNew }) => isNew);
  await report.printSplits(split);
  if (split.length > 0) {
    const advice = 'select all their keys and a later --until, or add --split-transactions';
    throw new FatalError(`nothing was written, because that would split transactions: ${advice}`, EXIT.unmet);
  }
  if (splits.writesAcrossGap)
    throw new FatalError(`nothing was written, because ${GAP}: add --split-transactions`, EXIT.incomplete);
}
