import { setTimeout as wait } from 'node:timers/promises';
import { jsonOf, send } from '../support/http-request.ts';
import type { Violation } from './check-ledger.ts';
import type { Serving } from './store-client.ts';

const PATH = '/v1/buckets/settings-probe';
/** Time for an election, and for followers to learn what is committed. */
const TIMEOUT_MS = 30_000;
const POLL_MS = 50;

/** Changes a setting that Raft replicates, a bucket's `valueBytes`, to ever larger values. */
export class SettingsProbe {
  private acknowledged: number | undefined;

  constructor(private readonly cluster: Serving) {}

  /** Resolves as soon as the node has acknowledged a new value. Retries send the same value. */
  async change(id: string): Promise<void> {
    const valueBytes = (this.acknowledged ?? 1024) + 1;
    const headers = { 'Content-Type': 'application/json' };
    const request = { method: 'PUT', headers, body: JSON.stringify({ valueBytes }), withinMs: TIMEOUT_MS };
    const endMs = performance.now() + TIMEOUT_MS;
    for (;;) {
      const { status, body } = await send(this.cluster.httpPort(id), PATH, request);
      if (status < 300) break;
      if (status < 500 || performance.now() > endMs) throw new Error(`${id} did not change a setting: ${body}`);
      await wait(POLL_MS);
    }
    this.acknowledged = valueBytes;
  }

  /** Every node must come to show the last acknowledged value. */
  async check(): Promise<readonly Violation[]> {
    if (this.acknowledged === undefined) return [];
    return (await Promise.all(this.cluster.ids.map((id) => this.checkNode(id)))).flat();
  }

  private async checkNode(id: string): Promise<readonly Violation[]> {
    const endMs = performance.now() + TIMEOUT_MS;
    for (;;) {
      const response = await send(this.cluster.httpPort(id), PATH, { withinMs: TIMEOUT_MS });
      if (jsonOf(response).valueBytes === this.acknowledged) return [];
      const text = `valueBytes ${this.acknowledged} was acknowledged, but ${id} shows ${response.body}`;
      if (performance.now() > endMs) return [{ kind: 'lost', key: PATH, text }];
      await wait(POLL_MS);
    }
  }
}
