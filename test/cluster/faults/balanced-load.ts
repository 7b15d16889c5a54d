import { metric, parseMetrics } from '../../../bench/cluster/metrics.ts';
import { Dice } from '../../simulator/world/chance.ts';
import { send } from '../support/http-request.ts';
import type { RealCluster } from '../support/real-cluster.ts';
import { agreement, Inspection } from './agreement.ts';
import { checkKey, type Violation } from './check-ledger.ts';
import { Ledger, SharedKeys } from './ledger.ts';
import { type Quorum, REQUEST_MS_MAX, RETRY_MS_MAX, type Serving, StoreClient } from './store-client.ts';

const CLIENTS = 4;
/** How often the balancer asks each node whether it is ready. */
const LOOK_MS = 250;
const AGREEMENT_MS = 60_000;
/**
 * Nothing stands still here: a write whose outcome is unknown is carried out soon after its time, even on a busy
 * machine.
 */
const LATE_MS = RETRY_MS_MAX + 10_000;

interface LoadOptions {
  readonly seed: number;
  /** The nodes that are ready at first. */
  readonly ids: readonly string[];
  /** What clients demand of writes that may go to fallbacks. Left out: one of both. */
  readonly w?: Quorum;
}

/**
 * Clients behind a load balancer, which send once more what fails. They must not notice what happens to single nodes or
 * machines.
 */
export class BalancedLoad implements Serving {
  /** The nodes that the balancer has found ready. */
  ids: readonly string[];
  /** What failed twice, and answers that no fault explains. */
  readonly failures: string[] = [];
  private readonly ledger = new Ledger();
  private isOver = false;
  private readonly working: Promise<unknown>;

  constructor(
    private readonly cluster: RealCluster,
    { seed, ids, w }: LoadOptions,
  ) {
    this.ids = ids;
    const { ledger } = this;
    const shared = new SharedKeys();
    const told = (text: string): void => void this.failures.push(text);
    const deps = { cluster: this, ledger, shared, surprised: told, failedTwice: told, ...(w && { w }) };
    const clients = Array.from(
      { length: CLIENTS },
      (_, i) => new StoreClient(`c${i + 1}`, { ...deps, dice: new Dice(seed * CLIENTS + i) }),
    );
    this.working = Promise.all([this.balance(), ...clients.map((client) => client.run(() => this.isOver))]);
    // Heard when the load ends.
    this.working.catch(() => undefined);
  }

  /** How many requests ended in which way. */
  get totals(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.ledger.totals);
  }

  httpPort(id: string): number {
    return this.cluster.httpPort(id);
  }

  async end(): Promise<void> {
    this.isOver = true;
    await this.working;
  }

  /**
   * Judges the ready nodes by what clients were told, once all owners agree. `copies`: of all keys that clients wrote
   * and that are there.
   */
  async judge(): Promise<{ readonly violations: readonly Violation[]; readonly copies: number }> {
    await agreement(this, AGREEMENT_MS);
    const histories = this.ledger.histories();
    const keys = histories.map(({ key }) => key);
    const inspection = new Inspection(this);
    const copies = await inspection.ownCopies(keys, 0);
    const answers = await inspection.throughNodes(keys);
    inspection.close();
    const showingsOf = (key: string) => [...(copies.get(key) ?? []), ...(answers.get(key) ?? [])];
    return {
      violations: histories.flatMap((history) => checkKey(history, showingsOf(history.key), LATE_MS)),
      copies: [...copies.values()].flat().filter(({ ids }) => ids.length > 0).length,
    };
  }

  /** All copies that the ready nodes hold: more than owners show if others still have some. */
  async objects(): Promise<number> {
    const texts = await Promise.all(this.ids.map((id) => send(this.httpPort(id), '/metrics')));
    return texts.reduce((sum, { body }) => sum + metric(parseMetrics(body.toString()), 'objects'), 0);
  }

  private async balance(): Promise<void> {
    while (!this.isOver) {
      const ready = await Promise.all(this.cluster.ids.map((id) => this.isReady(id)));
      // Where the machine is so busy that none answers in time, all go on as before.
      if (ready.includes(true)) this.ids = this.cluster.ids.filter((_, i) => ready[i]);
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
    }
  }

  private async isReady(id: string): Promise<boolean> {
    const answer = await send(this.httpPort(id), '/readyz', { withinMs: REQUEST_MS_MAX }).catch(() => undefined);
    return answer?.status === 200;
  }
}
