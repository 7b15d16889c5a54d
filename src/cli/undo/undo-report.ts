import { bucketOf, keyOf, type ObjectKey } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import { KeyErrors } from '../data/key-errors.ts';
import { EXIT } from '../exit-codes.ts';
import { countOf, readableCount } from '../progress.ts';
import { forTerminal, print, say } from '../terminal.ts';
import type { Reason, Verdict } from './key-undo.ts';
import type { SplitKey } from './split-transactions.ts';
import { describePreviews, type Preview } from './value-previews.ts';

export interface ReportOptions {
  readonly yes?: true;
  readonly list?: true;
  readonly json?: true;
}

export interface KeyOutcome {
  readonly verdict: Verdict;
  /** Only if {@link UndoReport.listsAll}. Never for a key of `--except`, whose value may have been erased. */
  readonly values?: { readonly found: readonly Preview[]; readonly old: readonly Preview[] };
}

const REASONS: Readonly<Record<Reason, string>> = {
  changed: 'it has changed since --until',
  raced: "a client's write has raced with those of the undo: check its value",
  expired: 'its old value has expired',
  gap: 'the backup has a gap since --until, in which a client may have removed it again',
  excepted: 'it is in --except',
};

const SPLIT_REASONS: Readonly<Record<SplitKey['reason'], string>> = {
  ...REASONS,
  failed: 'its read or write has failed',
  unselected: 'the command does not select it',
};
/** Without `--list`. */
const SPLIT_KEYS_LISTED_MAX = 20;

const WORDS = {
  plan: { put: 'to put back', delete: 'to delete', leave: 'to leave', back: 'back already' },
  done: { put: 'put back', delete: 'deleted', leave: 'left alone', back: 'back already' },
} as const;

type Action = keyof typeof WORDS.plan;
type Totals = Record<Action | 'failed', number>;

const isReason = (verdict: Verdict): verdict is Reason => verdict in REASONS;

/** Counts what becomes of the keys, and lists them: all on request, and always those that an undo has left. */
export class UndoReport {
  readonly listsAll: boolean;
  private readonly errors = new KeyErrors();
  private readonly totals: ReadonlyMap<string, Totals>;
  private readonly verdicts = new Set<Verdict>();
  private readonly words: Readonly<Record<Action, string>>;
  private lines = '';

  constructor(
    buckets: readonly string[],
    readonly times: { readonly since: string; readonly until: string },
    private readonly options: ReportOptions,
  ) {
    this.totals = new Map(buckets.map((bucket) => [bucket, { put: 0, delete: 0, leave: 0, back: 0, failed: 0 }]));
    this.listsAll = (options.list ?? options.json) === true;
    this.words = WORDS[options.yes ? 'done' : 'plan'];
  }

  add(bucket: string, key: string, { verdict, values }: KeyOutcome): void {
    const [action, reason] = isReason(verdict) ? (['leave', verdict] as const) : [verdict, undefined];
    this.totalsOf(bucket)[action]++;
    this.verdicts.add(verdict);
    if (this.options.json) this.addDocument({ bucket, key, action, reason, ...values });
    else if (this.listsAll || (this.options.yes && reason !== undefined)) {
      const why = reason === undefined ? '' : `, because ${REASONS[reason]}`;
      const both = values && ` (found ${describePreviews(values.found)}, was ${describePreviews(values.old)})`;
      this.lines += `${forTerminal(`${this.words[action]}: ${this.nameOf(bucket, key)}${why}${both ?? ''}`)}\n`;
    }
  }

  addFailure(bucket: string, key: string, error: unknown): void {
    this.totalsOf(bucket).failed++;
    this.errors.report(this.nameOf(bucket, key), error);
    if (this.options.json) this.addDocument({ bucket, key, action: 'failed', error: messageOf(error) });
  }

  async printSplits(keys: readonly SplitKey[]): Promise<void> {
    const fieldsOf = (key: ObjectKey) => ({ bucket: bucketOf(key), key: keyOf(key) });
    const nameOf = (key: ObjectKey): string => `${JSON.stringify(keyOf(key))} in ${bucketOf(key)}`;
    const listed = this.listsAll ? keys : keys.slice(0, SPLIT_KEYS_LISTED_MAX);
    for (const { key, reason, other } of listed) {
      const line = `split: transactions link ${nameOf(other)} to ${nameOf(key)}, which stays`;
      if (this.options.json) this.addDocument({ ...fieldsOf(key), action: 'split', reason, other: fieldsOf(other) });
      else this.lines += `${forTerminal(`${line}, because ${SPLIT_REASONS[reason]}`)}\n`;
    }
    if (listed.length < keys.length)
      this.lines += `split: and ${countOf(keys.length - listed.length, 'more key')}, which --list names\n`;
    await this.flush();
  }

  /** Errors: FatalError, after too many failures. */
  async flush(): Promise<void> {
    if (this.lines !== '') await print(this.lines);
    this.lines = '';
    this.errors.checkLimit();
  }

  /** A line for people. */
  async tell(line: string): Promise<void> {
    if (this.options.json) say(line);
    else await print(`${line}\n`);
  }

  async printTotals(): Promise<void> {
    for (const [bucket, totals] of this.totals) {
      if (this.options.json) this.addDocument({ bucket, ...this.times, written: this.options.yes === true, totals });
      const failed = totals.failed === 0 ? '' : `, ${totals.failed} failed: repeat the command`;
      await this.tell(`${bucket}: ${this.summaryOf(bucket)}${failed}`);
    }
    await this.flush();
  }

  summaryOf(bucket: string): string {
    const [totals, { words }] = [this.totalsOf(bucket), this];
    const others: readonly Action[] = totals.back === 0 ? ['delete', 'leave'] : ['delete', 'leave', 'back'];
    const counts = others.map((action) => `${readableCount(totals[action])} ${words[action]}`);
    return `${countOf(totals.put, 'key')} ${words.put}, ${counts.join(', ')}`;
  }

  get hasWrites(): boolean {
    return this.verdicts.has('put') || this.verdicts.has('delete');
  }

  /** After writes, 0 means that every key is as it was, apart from those of `--except`. */
  get exitCode(): number {
    const hasFailed = this.errors.count > 0;
    if (!this.options.yes) return hasFailed ? EXIT.error : EXIT.ok;
    if (this.verdicts.has('gap')) return EXIT.incomplete;
    return hasFailed || [...this.verdicts].some((one) => isReason(one) && one !== 'excepted') ? EXIT.unmet : EXIT.ok;
  }

  private totalsOf(bucket: string): Totals {
    const totals = this.totals.get(bucket);
    invariant(totals !== undefined, 'a bucket of the command');
    return totals;
  }

  private nameOf(bucket: string, key: string): string {
    return this.totals.size === 1 ? JSON.stringify(key) : `${JSON.stringify(key)} in ${bucket}`;
  }

  private addDocument(document: object): void {
    this.lines += `${forTerminal(JSON.stringify(document))}\n`;
  }
}
