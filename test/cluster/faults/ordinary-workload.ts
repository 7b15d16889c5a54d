import { Dice } from '../../simulator/world/chance.ts';
import type { RealCluster } from '../support/real-cluster.ts';
import { Inspection } from './agreement.ts';
import { checkKey, survivors } from './check-ledger.ts';
import type { Findings, Workload } from './fault-report.ts';
import { type KeyHistory, Ledger, SharedKeys } from './ledger.ts';
import { FAULT_MS_MAX } from './nemesis.ts';
import { isShared, REQUEST_MS_MAX, StoreClient } from './store-client.ts';

const CLIENTS = 12;
/** How much later than they should things may happen on a machine that has other work. */
const DELAY_MS = 10_000;
/**
 * So long after its start a write whose outcome is unknown may still be carried out: the node that was asked stands
 * still for as long as a fault lasts; then it looks for a coordinator during the time that the request was given; and
 * what it sends the last one arrives when the next fault is over, since the time on the way does not count. What comes
 * still later, as a hint or from a log, was done by then.
 */
const LATE_MS = FAULT_MS_MAX + REQUEST_MS_MAX + FAULT_MS_MAX + DELAY_MS;

/** Clients of a bucket that keeps siblings, with a ledger of all that they were told. */
export class EventualWorkload implements Workload {
  readonly clients: readonly StoreClient[];
  private readonly ledger = new Ledger();
  private readonly survivors = new Set<string>();

  constructor(
    private readonly cluster: RealCluster,
    seed: number,
    private readonly findings: Findings,
  ) {
    const { ledger } = this;
    const surprised = (text: string): void => void findings.surprises.push(text);
    const shared = new SharedKeys();
    const deps = { cluster, ledger, shared, surprised };
    this.clients = Array.from(
      { length: CLIENTS },
      (_, i) => new StoreClient(`c${i + 1}`, { ...deps, dice: new Dice(seed * CLIENTS + i + 1) }),
    );
  }

  get figures(): Workload['figures'] {
    const { ledger, survivors } = this;
    const operations = Object.fromEntries([...ledger.totals].sort());
    return { operations, keys: ledger.histories().length, survivors: survivors.size };
  }

  async judge(isLast: boolean, linearizableMs: number): Promise<void> {
    const { findings } = this;
    const histories = this.ledger.histories().filter(({ key }) => isLast || isShared(key));
    const inspection = new Inspection(this.cluster);
    const keys = histories.map(({ key }) => key);
    const copies = await inspection.ownCopies(keys, linearizableMs);
    findings.say(`${keys.length} keys were read from every owner`);
    const answers = await inspection.throughNodes(keys);
    findings.say('and through the nodes');
    inspection.close();
    for (const history of histories) {
      const showings = [...(copies.get(history.key) ?? []), ...(answers.get(history.key) ?? [])];
      for (const id of survivors(history, showings)) this.survivors.add(id);
      findings.violated(checkKey(history, showings, LATE_MS), () => requestsOf(history));
    }
  }
}

/** All that was asked of the key: the one thing that helps to understand a violation. */
function requestsOf({ writes, reads }: KeyHistory): readonly string[] {
  const requests = [...writes, ...reads].sort((a, b) => a.startMs - b.startMs);
  return requests.slice(-200).map((request) => JSON.stringify(request));
}
