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

  constructor(readonly views: NodeViews) {}

  get isOn(): boolean {
    return performance.now() < this.untilMs;
  }

  /** A node has missed a quorum. `storedAt`: it may have stored the write all the same. */
  missed(storedAt: string | undefined): void {
    if (!this.isOn) this.home = storedAt ?? this.home;
    this.untilMs = performance.now() + QUIET_MS;
  }

  /** A degraded call has asked the home node first, and this node has served it. */
  servedAt(url: string): void {
    this.home = url;
    this.untilMs = performance.now() + QUIET_MS;
  }

  /** Moves the home to the first of these nodes, unless it is one of them. */
  homeAmong(urls: readonly string[]): string | undefined {
    if (this.home === undefined || !urls.includes(this.home)) this.home = urls[0];
    return this.home;
  }

  homeFirst(urls: readonly string[]): readonly string[] {
    const { home } = this;
    return home !== undefined && urls.includes(home) ? [home, ...urls.filter((url) => url !== home)] : urls;
  }
}
