import { levelWord } from '../../core/quorum/quorum-spec.ts';
import type { Call } from '../calls/call.ts';
import { ClientError } from '../client-error.ts';
import { Deadline } from '../requests/deadline.ts';
import type { NodeResponse } from '../requests/response.ts';
import type { Transport } from '../requests/transport.ts';
import { factsOf } from '../values/results.ts';
import { DegradableCall, type DegradeDeps } from './degradable-call.ts';
import { type DegradeOptions, report } from './degrade-options.ts';
import { NodeViews } from './node-views.ts';
import { Outage } from './outage.ts';

/** How many of its own timeouts a call may take in all. */
const ATTEMPTS_MAX = 4;

/** Sends the requests that have the option `degrade`. */
export class Degrader {
  private readonly deps: DegradeDeps;

  constructor(transport: Transport, send: DegradeDeps['send']) {
    this.deps = { order: transport.order, outage: new Outage(new NodeViews((url) => transport.node(url))), send };
  }

  /** `deadlineMs`: that of the call without this option. Errors: those of {@link Transport.send}. */
  async send(call: Call, deadlineMs: number, options: DegradeOptions): Promise<NodeResponse> {
    const isLowest = asksForOne(call);
    if (isLowest && !this.deps.outage.hasDegraded) return this.deps.send(call, deadlineMs);
    // A node that misses the quorum may use up the call's own timeout.
    const limitMs = call.timeoutMs === undefined ? deadlineMs : deadlineMs * ATTEMPTS_MAX;
    const deadline = new Deadline(Math.min(limitMs, 2 ** 31 - 1), call.signal);
    const degradable = new DegradableCall(this.deps, call, deadline, deadlineMs);
    const result = await (isLowest ? degradable.runAtHome() : degradable.run()).finally(deadline.end);
    if (result instanceof ClientError) throw result;
    if (result.isDegraded) report(options, factsOf(result));
    return result;
  }
}

/** A touch has two quorums: it reads before it writes. */
function asksForOne({ method, query: { r, w } = {} }: Call): boolean {
  const levels = method === 'GET' ? [r] : method === 'PATCH' ? [r, w] : [w];
  return levels.every((level) => level === 1 || levelWord(level) === 'one');
}
