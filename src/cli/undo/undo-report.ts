import { countOf, readableCount } from '../progress.ts';
import { forTerminal, print } from '../terminal.ts';
import type { Reason, Verdict } from './key-undo.ts';

const REASONS: Readonly<Record<Reason, string>> = {
  changed: 'it has changed since --until',
  expired: 'its old value has expired',
  unknown: 'the backup has a gap since --until, in which it may have been deleted again',
  excepted: 'it is in --except',
};

const WORDS = { plan: ['to put back', 'to delete', 'to leave'], done: ['put back', 'deleted', 'left alone'] } as const;

/** Counts what becomes of the keys, and lists them: all on request, and always those that an undo has left. */
export class UndoReport {
  private readonly counts = { put: 0, delete: 0, left: 0, back: 0 };
  private lines = '';

  constructor(
    private readonly mode: keyof typeof WORDS,
    private readonly listsAll: boolean,
  ) {}

  add(key: string, verdict: Verdict): void {
    const [put, deleted, left] = WORDS[this.mode];
    const name = forTerminal(JSON.stringify(key));
    if (verdict === 'back') this.counts.back++;
    else if (verdict === 'put' || verdict === 'delete') {
      this.counts[verdict]++;
      if (this.listsAll) this.lines += `${verdict === 'put' ? put : deleted}: ${name}\n`;
    } else {
      this.counts.left++;
      if (this.listsAll || this.mode === 'done') this.lines += `${left}: ${name}, because ${REASONS[verdict]}\n`;
    }
  }

  async flush(): Promise<void> {
    if (this.lines !== '') await print(this.lines);
    this.lines = '';
  }

  get hasWrites(): boolean {
    return this.counts.put + this.counts.delete > 0;
  }

  get summary(): string {
    const { counts } = this;
    const [put, deleted, left] = WORDS[this.mode];
    const back = counts.back === 0 ? '' : `, ${readableCount(counts.back)} back already`;
    const others = `${readableCount(counts.delete)} ${deleted}, ${readableCount(counts.left)} ${left}`;
    return `${countOf(counts.put, 'key')} ${put}, ${others}${back}`;
  }
}
