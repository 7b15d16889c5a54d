import { levelWord } from '../../core/quorum/quorum-spec.ts';
import type { Call } from '../call.ts';
import { ClientError } from '../client-error.ts';
import { Deadline } from '../requests/deadline.ts';
import type { NodeResponse } from '../requests/response.ts';
import type { Transport } from '../requests/transport.ts';
import { factsOf } from '../results.ts';
import { DegradableCall, type Send } from './degradable-call.ts';
import type { DegradeOptions } from './degrade-options.ts';
import { NodeViews } from './node-views.ts';
import { Outage } from './outage.ts';

/** Sends the requests that have the option `degrade`. */
export class Degrader {
  private readonly outage: Outage;

  constructor(
    private readonly transport: Transport,
    private readonly sendAsGiven: Send,
  ) {
    this.outage = new Outage(new NodeViews((url) => transport.node(url)));
  }

  /** `deadlineMs`: that of the call without this option. Errors: those of {@link Transport.send}. */
  async send(call: Call, deadlineMs: number, { onDegraded }: DegradeOptions): Promise<NodeResponse> {
    const level = call.method === 'GET' ? call.query?.r : call.query?.w;
    if (call.method !== 'PATCH' && (level === 1 || levelWord(level) === 'one'))
      return this.sendAsGiven(call, deadlineMs);
    const urls = this.transport.order.urlsFor(call.use);
    // Each node may use up the call's own timeout, and the lowered attempt needs one more.
    const limitMs = call.timeoutMs === undefined ? deadlineMs : deadlineMs * (urls.length + 1);
    const deadline = new Deadline(Math.min(limitMs, 2 ** 31 - 1), call.signal);
    const result = await new DegradableCall(call, urls, deadline, this.outage, this.sendAsGiven)
      .run()
      .finally(deadline.end);
    if (result instanceof ClientError) throw result;
    if (result.isDegraded) onDegraded?.(factsOf(result));
    return result;
  }
}
