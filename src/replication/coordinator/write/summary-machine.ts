import type { DotSet } from '../../../core/causality/dot-set.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { type Effect, type Machine, NO_EFFECTS } from '../driver/machine.ts';
import { whyFailed } from '../node-failures.ts';
import type { RequestPlan } from '../routing/request-plan.ts';
import { SummaryRead } from './summary-read.ts';
import { outcomeFor, resentIfCold } from './usual-replies.ts';
import type { SummaryReader, WriteEvent, WriteMessage, WriteReplies } from './write-messages.ts';

type Effects = readonly Effect<WriteMessage, DotSet | undefined>[];

/** A {@link SummaryRead} on its own. Its result is the merged context of a majority, or undefined if none is in reach. */
export class SummaryMachine implements Machine<WriteMessage, WriteReplies, DotSet | undefined> {
  private readonly read: SummaryRead;
  private hasEnded = false;

  constructor(
    private readonly write: SummaryReader,
    private readonly plan: () => RequestPlan,
  ) {
    this.read = new SummaryRead([write], plan());
  }

  step(event: WriteEvent): Effects {
    const { read, write } = this;
    if (this.hasEnded) return NO_EFFECTS;
    if (event.kind === 'deadline')
      return this.end({
        kind: 'fail',
        error: new StoreError('deadline-exceeded', 'too few owners have responded in time'),
      });
    if (event.kind === 'timer') read.hedge(this.plan());
    else if (event.kind !== 'start') {
      const own = outcomeFor(write, event);
      const resent = resentIfCold(write, own);
      if (resent !== undefined) return [resent];
      if (own.kind === 'failure') read.failed(own.from, whyFailed(own), this.plan());
      else if (event.kind === 'reply') read.replied(event.from, event.reply);
    }
    const outcome = read.outcome();
    if (outcome !== 'pending')
      return this.end({ kind: 'respond', result: outcome === 'majority' ? read.summaryOf(write).context : undefined });
    return event.kind === 'start' || event.kind === 'timer' ? [...read.next(), read.timer] : read.next();
  }

  private end(effect: Effects[number]): Effects {
    this.hasEnded = true;
    return [effect];
  }
}
