import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Dice } from '../../simulator/world/chance.ts';
import { eventually } from '../../support/eventually.ts';
import { send } from '../support/http-request.ts';
import type { RealCluster } from '../support/real-cluster.ts';
import { checkLinearizableKey } from './check-linearizable-key.ts';
import type { Findings, Workload } from './fault-report.ts';
import { LINEARIZABLE_BUCKET, LinearizableClient } from './linearizable-client.ts';
import { type LinearizableHistory, LinearizableKeys } from './linearizable-history.ts';

const IN_FLIGHT = 8;
/** Nothing is wrong with the nodes any more, but one that has lost its folder votes only after some seconds. */
const LAST_LOOK_MS = 20_000;

/** Clients of a bucket that refuses conflicts: what they were told has to be linearizable, key by key. */
export class LinearizableWorkload implements Workload {
  readonly clients: readonly LinearizableClient[];
  private readonly keys = new LinearizableKeys();
  private judged = 0;

  private constructor(
    private readonly cluster: RealCluster,
    private readonly seed: number,
    private readonly findings: Findings,
    clients: number,
  ) {
    this.clients = Array.from({ length: clients }, (_, i) => this.client(`a${i + 1}`, i + 1));
  }

  /** While all nodes are up: before the first fault. */
  static async begin(
    cluster: RealCluster,
    seed: number,
    findings: Findings,
    clients: number,
  ): Promise<LinearizableWorkload> {
    const headers = { 'Content-Type': 'application/json' };
    const sent = { method: 'PUT', headers, body: '{"conflict":"refuse"}' };
    const path = `/v1/buckets/${LINEARIZABLE_BUCKET}`;
    await eventually(async () => (await send(cluster.httpPort('n1'), path, sent)).status < 300);
    return new LinearizableWorkload(cluster, seed, findings, clients);
  }

  get figures(): Workload['figures'] {
    const operations = Object.fromEntries(
      [...this.keys.totals].sort().map(([what, count]) => [`agreed ${what}`, count]),
    );
    return { operations, keys: this.keys.histories.length, survivors: 0 };
  }

  /** The keys that were in use since the last time, or all of them. */
  async judge(isLast: boolean): Promise<void> {
    const { findings, keys } = this;
    const histories = keys.histories.slice(isLast ? 0 : this.judged);
    this.judged = keys.histories.length;
    keys.renew();
    await this.lookAt(histories);
    for (const history of histories) {
      const { violation: text, isTooLong } = checkLinearizableKey(history);
      if (text === undefined && !isTooLong) continue;
      const file = join(this.cluster.folder, `${history.key}.json`);
      writeFileSync(file, JSON.stringify(history, null, 1));
      if (text === undefined) {
        findings.surprises.push(`too many requests at a time to be checked: ${file}`);
        continue;
      }
      findings.violated([{ kind: 'not linearizable', key: history.key, text }], () => [
        `all requests of this key: ${file}`,
      ]);
    }
    findings.say(`the requests of ${histories.length} linearizable keys were checked`);
  }

  /** Reads each key through each node once more: whatever was lost by now is missed. */
  private async lookAt(histories: readonly LinearizableHistory[]): Promise<void> {
    const left = histories.flatMap((history) => this.cluster.ids.map((node) => ({ history, node })));
    const look = async (client: LinearizableClient): Promise<void> => {
      for (let next = left.pop(); next !== undefined; next = left.pop()) {
        const { history, node } = next;
        const endMs = performance.now() + LAST_LOOK_MS;
        while (!(await client.read(history, node, LAST_LOOK_MS))) {
          if (performance.now() < endMs) continue;
          this.findings.surprises.push(`${node} could not read ${history.key} in the end`);
          break;
        }
      }
      client.close();
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, (_, i) => look(this.client(`end${i + 1}`, -i - 1))));
  }

  private client(name: string, number: number): LinearizableClient {
    const { cluster, keys, findings, seed } = this;
    const surprised = (text: string): void => void findings.surprises.push(text);
    const dice = new Dice(seed * 1000 + number);
    return new LinearizableClient(name, { cluster, keys, dice, nowMs: findings.nowMs, surprised });
  }
}
