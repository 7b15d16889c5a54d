import { setTimeout as wait } from 'node:timers/promises';
import { memoized } from '../../../../src/core/memoized.ts';
import { ClientError, QuorateClient, type ReadResult, type TransactionItem } from '../../../../src/quorate.ts';
import { Dice } from '../../../simulator/world/chance.ts';
import { eventually } from '../../../support/eventually.ts';
import type { RealCluster } from '../../support/real-cluster.ts';
import type { Findings, Workload } from '../fault-report.ts';
import { BankBackups } from './bank-backups.ts';
import {
  type Balances,
  type Books,
  checkAcknowledged,
  checkBooks,
  checkTotal,
  type Outcome,
  type Transfer,
} from './books.ts';

const ACCOUNTS = Array.from({ length: 20 }, (_, i) => ({ bucket: 'accounts', key: `a${i}` }));
/** Some transfers exceed a balance. */
const [OPENING_BALANCE, AMOUNT_MAX] = [100, 40];
const [TELLERS, AUDITORS] = [8, 2];
/** Between two requests of a client. They leave the nodes time to recover. */
const [TELLER_PAUSE_MS_MAX, AUDITOR_PAUSE_MS_MAX] = [100, 400];
const TIMEOUTS_MS = [300, 1000, 2000, 5000];
const CALLS_MAX = 4;
/** Any other error is a surprise. */
const EXPECTED =
  /^(precondition-failed|unreachable|no-answer|overloaded|not-ready|quorum-impossible|quorum-not-met|deadline-exceeded|disk-full)$/;
/** What a node says between the loss of its disk and that of its power. */
const OF_POWER_CUT = 'storage-failed';

/** Tellers move money between accounts, each time with an entry in a ledger, while auditors read all accounts. */
export class Bank implements Workload {
  readonly clients: Workload['clients'];
  readonly backups: BankBackups;
  private readonly counts = new Map<string, number>();
  private readonly connected = new Map<number, QuorateClient>();
  /** Each round has a ledger of its own, under a prefix. */
  private round = 0;
  private opening: Balances = new Map(ACCOUNTS.map(({ key }) => [key, OPENING_BALANCE]));
  private outcomes = new Map<string, Outcome>();
  private sent = 0;

  private constructor(
    private readonly cluster: RealCluster,
    seed: number,
    private readonly findings: Findings,
  ) {
    const repeating = (
      number: number,
      pauseMsMax: number,
      act: (client: QuorateClient, dice: Dice) => Promise<void>,
    ) => {
      const [client, dice] = [this.clientAt(number), new Dice(seed * 1000 + number)];
      return {
        async run(isOver: () => boolean): Promise<void> {
          for (; !isOver(); await wait(dice.whole(0, pauseMsMax))) await act(client, dice);
        },
      };
    };
    this.backups = new BankBackups(cluster, new Dice(-seed), findings, (what) => this.count(what));
    this.clients = [
      ...Array.from({ length: TELLERS }, (_, i) => repeating(i, TELLER_PAUSE_MS_MAX, this.transfer.bind(this))),
      ...Array.from({ length: AUDITORS }, (_, i) =>
        repeating(TELLERS + i, AUDITOR_PAUSE_MS_MAX, this.audit.bind(this)),
      ),
      this.backups,
    ];
  }

  /** While all members are up. */
  static async open(cluster: RealCluster, seed: number, findings: Findings): Promise<Bank> {
    const bank = new Bank(cluster, seed, findings);
    const client = bank.clientAt(0);
    const succeeds = (call: () => Promise<unknown>) => eventually(() => call().then(Boolean, () => false));
    for (const name of ['accounts', 'ledger'])
      await succeeds(() =>
        client
          .bucket(name)
          .configure({ conflict: 'linearizable' })
          .then(() => true),
      );
    await succeeds(() => client.transact(ACCOUNTS.map((one) => ({ ...one, op: 'put', value: `${OPENING_BALANCE}` }))));
    return bank;
  }

  get figures(): Workload['figures'] {
    return { operations: Object.fromEntries([...this.counts].sort()), keys: ACCOUNTS.length + this.sent, survivors: 0 };
  }

  async judge(isLast: boolean): Promise<void> {
    const { opening, outcomes, findings } = this;
    const prefix = `${this.round}/`;
    const books = await this.readBooks(prefix);
    findings.violated([...checkBooks('the cluster', opening, books, outcomes), ...checkAcknowledged(books, outcomes)]);
    for await (const [source, copy] of this.backups.booksOfRound(prefix))
      findings.violated(checkBooks(source, opening, copy, outcomes));
    findings.say(`${books.ledger.size} of ${outcomes.size} transfers were applied, and the books were checked`);
    [this.round, this.opening, this.outcomes] = [this.round + 1, books.balances, new Map()];
    if (!isLast) return;
    for (const what of ['transfer acknowledged', 'get answered', 'backup checked', 'moment checked'])
      if (!this.counts.has(what)) findings.surprises.push(`the run proves too little: no ${what}`);
  }

  /** The read of the accounts settles every transfer that has left a lock. */
  private async readBooks(prefix: string): Promise<Books> {
    const client = this.clientAt(this.round);
    const balances = balancesOf(await client.getTogether(ACCOUNTS, { timeoutMs: 30_000 }));
    const ledger = new Map<string, Transfer>();
    for await (const { key, siblings } of client.entries('ledger', { prefix, timeoutMs: 30_000 }))
      for (const one of siblings) ledger.set(key, one.json<Transfer>());
    return { balances, ledger };
  }

  private async audit(client: QuorateClient, dice: Dice): Promise<void> {
    const read = await this.attempt(client.getTogether(ACCOUNTS, { timeoutMs: dice.pick(TIMEOUTS_MS.slice(2)) }));
    this.count(read instanceof ClientError ? 'get failed' : 'get answered');
    if (read instanceof ClientError) return;
    this.findings.violated(checkTotal(`a read at ${this.findings.nowMs()} ms`, this.opening, balancesOf(read)));
  }

  /** The entry has no condition, which would hide a transfer that is applied twice. */
  private async transfer(client: QuorateClient, dice: Dice): Promise<void> {
    const from = dice.pick(ACCOUNTS).key;
    const to = dice.pick(ACCOUNTS.filter(({ key }) => key !== from)).key;
    const transfer = { from, to, amount: dice.whole(1, AMOUNT_MAX) };
    const changes = dice.chance(0.7) ? increments(transfer) : await this.replacements(client, transfer);
    if (changes === undefined) return;
    const id = `${this.round}/${this.sent++}`;
    const items = [...changes, { bucket: 'ledger', key: id, op: 'put', value: { json: transfer } } as const];
    const options = { timeoutMs: dice.pick(TIMEOUTS_MS), idempotencyKey: dice.chance(0.5) ? id : undefined };
    let outcome: Outcome = 'refused';
    for (let calls = 1; calls <= (options.idempotencyKey === undefined ? 1 : CALLS_MAX); calls++) {
      const result = await this.attempt(
        (calls === 1 ? client : this.clientAt(dice.whole(0, 9))).transact(items, options),
      );
      if (!(result instanceof ClientError)) outcome = 'acknowledged';
      else if (result.outcome !== 'not_applied' && outcome === 'refused') outcome = 'unknown';
      // A program may also repeat a call that has succeeded.
      if (outcome !== 'unknown' && dice.chance(0.9)) break;
    }
    this.outcomes.set(id, outcome);
    this.count(`transfer ${outcome}`);
  }

  /** Reads both accounts, to replace them if neither has changed. */
  private async replacements(client: QuorateClient, { from, to, amount }: Transfer) {
    const keys = [
      { bucket: 'accounts', key: from },
      { bucket: 'accounts', key: to },
    ] as const;
    const read = await this.attempt(client.getTogether(keys));
    if (read instanceof ClientError || balanceOf(read[0]) < amount) return undefined;
    const put = (index: 0 | 1, change: number): TransactionItem => ({
      ...keys[index],
      op: 'put',
      value: `${balanceOf(read[index]) + change}`,
      context: read[index].context,
    });
    return [put(0, -amount), put(1, amount)];
  }

  private async attempt<Result>(call: Promise<Result>): Promise<Result | ClientError> {
    try {
      return await call;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (!EXPECTED.test(error.code) && error.code !== OF_POWER_CUT) this.findings.surprises.push(error.message);
      return error;
    }
  }

  /** The client that asks this node first. */
  private clientAt(number: number): QuorateClient {
    const urls = this.cluster.ids.map((id) => this.cluster.url(id));
    const first = number % urls.length;
    return memoized(this.connected, first, () => new QuorateClient([...urls.slice(first), ...urls.slice(0, first)]));
  }

  private count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }
}

const increments = ({ from, to, amount }: Transfer): readonly TransactionItem[] => [
  { bucket: 'accounts', key: from, op: 'update', type: 'counter', operation: { increment: -amount, min: 0 } },
  { bucket: 'accounts', key: to, op: 'update', type: 'counter', operation: { increment: amount } },
];

const balanceOf = (read: ReadResult | undefined): number => (read?.kind === 'value' ? read.json<number>() : Number.NaN);

const balancesOf = (reads: readonly ReadResult[]): Balances =>
  new Map(ACCOUNTS.map(({ key }, index) => [key, balanceOf(reads[index])]));
