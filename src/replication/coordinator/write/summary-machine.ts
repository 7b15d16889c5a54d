import type { DotSet } from '../../../core/causality/dot-set.ts';
import { invariant } from '../../../core/invariant.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { type Effect, type Machine, NO_EFFECTS } from '../driver/machine.ts';
import { whyFailed } from '../node-failures.ts';
import type { RequestPlan } from '../routing/request-plan.ts';
import { SummaryRead, type SummaryTask } from './summary-read.ts';
import type { WriteEvent, WriteMessage, WriteReply } from './write-messages.ts';

type Effects = readonly Effect<WriteMessage, DotSet | undefined>[];

/** A {@link SummaryRead} on its own. Its result is the merged context of a majority, or undefined if none is in reach. */
export class SummaryMachine implements Machine<WriteMessage, WriteReply, DotSet | undefined> {
  private readonly read: SummaryRead;
  private hasEnded = false;

  constructor(
    task: SummaryTask,
    private readonly plan: () => RequestPlan,
  ) {
    this.read = new SummaryRead(task, plan());
  }

  step(event: WriteEvent): Effects {
    const { read } = this;
    if (this.hasEnded) return NO_EFFECTS;
    if (event.kind === 'deadline')
      return this.end({
        kind: 'fail',
        error: new StoreError('deadline-exceeded', 'too few owners have responded in time'),
      });
    if (event.kind === 'timer') read.hedge(this.plan());
    else if (event.kind === 'failure') read.failed(event.from, whyFailed(event), this.plan());
    else if (event.kind === 'reply') {
      invariant(event.reply.kind === 'summary', 'only summaries are requested');
      read.replied(event.from, event.reply.summary);
    }
    const outcome = read.outcome();
    if (outcome !== 'pending')
      return this.end({ kind: 'respond', result: outcome === 'majority' ? read.summary.context : undefined });
    return event.kind === 'start' || event.kind === 'timer' ? [...read.next(), read.timer] : read.next();
  }

  private end(effect: Effects[number]): Effects {
    this.hasEnded = true;
    return [effect];
  }
}
