import type { NodeViews } from './node-views.ts';
import { QuorumNeeds } from './quorum-needs.ts';

/** An outage is over once no call has missed or lowered its quorum for this long. */
const QUIET_MS = 30_000;

/** What the calls with the option `degrade` know about an outage. */
export class Outage {
  readonly needs = new QuorumNeeds();
  /** The node at which degraded calls stay, so that they read each other's writes. */
  private home: string | undefined;
  private untilMs = Number.NEGATIVE_INFINITY;
  private degradedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(readonly views: NodeViews) {}

  get isOn(): boolean {
    return performance.now() < this.untilMs;
  }

  /** Whether a call was degraded lately. If not, the home may be the only node that is cut off. */
  get hasDegraded(): boolean {
    return performance.now() < this.degradedUntilMs;
  }

  /** A node has missed a quorum. `storedAt`: it may have stored the write all the same. */
  missed(storedAt: string | undefined): void {
    if (!this.isOn) {
      this.home = storedAt ?? this.home;
      this.needs.clear();
    }
    this.prolong();
  }

  /** A call was served with a lowered quorum. */
  degraded(): void {
    this.prolong();
    this.degradedUntilMs = this.untilMs;
  }

  private prolong(): void {
    this.untilMs = performance.now() + QUIET_MS;
  }

  /** The nodes that respond, in an order that is the same for all calls. The home moves only if it is not among them. */
  homeFirst(urls: readonly string[]): readonly string[] {
    const home = urls.find((url) => url === this.home) ?? urls[0];
    this.home = home;
    return home === undefined ? [] : [...new Set([home, ...urls.toSorted()])];
  }
}
