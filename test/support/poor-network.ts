import { setTimeout as delay } from 'node:timers/promises';
import type { Page, Request, Route } from 'playwright-core';

const LATENCY_MS = 200;

/** The network between a page and its node: each read or write of a key is slow, and responses can be lost. */
export class PoorNetwork {
  private onLoss: (() => void) | undefined;
  private begun = 0;
  private readonly inFlight = new Set<Request>();

  static async of(page: Page): Promise<PoorNetwork> {
    const network = new PoorNetwork();
    await page.route('**/v1/batch/**', (route) => network.carry(route));
    page.on('requestfinished', (request) => network.inFlight.delete(request));
    page.on('requestfailed', (request) => network.inFlight.delete(request));
    return network;
  }

  /** The node applies the write that `act` causes, but the page gets no response. */
  async loseResponseTo(act: () => Promise<void>): Promise<void> {
    const lost = new Promise<void>((resolve) => (this.onLoss = resolve));
    await Promise.all([lost, act()]);
  }

  /** Returns when the page has stopped sending: then a write that it should not have started is over, too. */
  async idle(): Promise<void> {
    for (let before: number | undefined; before !== this.begun; await delay(2 * LATENCY_MS))
      before = this.inFlight.size === 0 ? this.begun : undefined;
  }

  private async carry(route: Route): Promise<void> {
    this.begun++;
    this.inFlight.add(route.request());
    await delay(LATENCY_MS);
    const { onLoss } = this;
    if (onLoss === undefined || route.request().postDataJSON().items[0].op === 'get') return route.continue();
    this.onLoss = undefined;
    await route.fetch();
    await route.abort('connectionreset');
    onLoss();
  }
}
