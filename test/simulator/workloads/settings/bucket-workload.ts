import { isDeepStrictEqual } from 'node:util';
import { formatDot } from '../../../../src/core/causality/dot.ts';
import { equalDotSets } from '../../../../src/core/causality/dot-set.ts';
import { timestampMs } from '../../../../src/core/causality/timestamp.ts';
import { lwwUntil } from '../../../../src/core/cluster/bucket-properties.ts';
import type { ObjectKey } from '../../../../src/core/ids.ts';
import { visible } from '../../../../src/core/reduction/reduction.ts';
import { LWW_FOREVER } from '../../../../src/core/versions/kind.ts';
import { headOf } from '../../../../src/core/versions/version.ts';
import { undelivered } from '../../checkers/at-rest.ts';
import { type OwnedContainer, ownedContainers } from '../../checkers/stored-data.ts';
import { lacksVote } from '../../checkers/wrong-clocks.ts';
import type { Excuse } from '../../excuses.ts';
import type { WriteEvent } from '../../history.ts';
import type { Scheduled } from '../../planning/plan.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';
import type { Minted } from '../../world/observed-store.ts';
import { RECOVERED } from '../../world/recoveries.ts';
import { LABEL } from '../../world/world.ts';
import type { Workload } from '../workload.ts';
import { type Call, isDone } from './call.ts';
import { ClockBounds } from './clock-bounds.ts';

const POLL_MS = 250;
/** Several rounds of syncs and of hint deliveries. */
export const SETTLE_MS = 30_000;

/** What a checker says of one case. Undefined if no promise applies to it. */
export type Verdict = 'kept' | { readonly broken: string } | { readonly excused: Excuse } | undefined;

/** A workload that changes metadata. The names of its buckets begin with the name of its checker. */
export abstract class BucketWorkload<Operation extends Scheduled> implements Workload {
  readonly events: WriteEvent[] = [];
  protected readonly clocks: ClockBounds;

  constructor(
    protected readonly simulation: Simulation,
    private readonly checker: string,
    protected readonly operations: readonly Operation[] = [],
  ) {
    this.clocks = new ClockBounds(simulation);
  }

  protected abstract run(operation: Operation): void;

  /** Sends the last requests, and judges them. All nodes agree by then. */
  protected abstract conclude(): Promise<void>;

  owns(key: ObjectKey): boolean {
    return key.startsWith(`${this.checker}-`);
  }

  begin(): void {
    for (const operation of this.operations)
      this.simulation.world.schedule(operation.atMs, LABEL.operation, () => this.run(operation));
  }

  minted(event: Minted): void {
    const { key, dot, write, replaced } = event;
    const name = formatDot(dot);
    this.simulation.say(name, () => `${key}: ${write?.change.kind ?? 'a write'} replaces [${replaced.map(formatDot)}]`);
    this.events.push({ ...event, atMs: this.simulation.world.nowMs, name, operation: undefined });
  }

  async finish(): Promise<void> {
    if (this.operations.length === 0) return;
    await this.eventually(SETTLE_MS, () => this.disagreement());
    if (this.simulation.violations.length === 0) await this.conclude();
  }

  protected get writtenKeys(): readonly ObjectKey[] {
    return [...new Set(this.events.map(({ key }) => key))];
  }

  /** Whether a read from all owners must succeed. Notes the excuse if not. */
  protected isReadable(key: ObjectKey): boolean {
    const isExcused = lacksVote(this.simulation, key, SETTLE_MS / 2);
    if (isExcused) this.judge(key, { excused: 'the time was set back' });
    return !isExcused;
  }

  protected judge(subject: string, verdict: Verdict): void {
    const { simulation, checker } = this;
    const { tally } = simulation;
    if (verdict === undefined) return;
    if (verdict === 'kept') tally.judged(checker);
    else if ('excused' in verdict) tally.excused(checker, verdict.excused);
    else if (tally.count(RECOVERED) > 0) tally.excused(checker, 'the metadata group was recovered');
    else simulation.violated(checker, `${subject}: ${verdict.broken}`);
  }

  /** Runs the cluster until `problem` returns nothing. It is a violation if that takes longer. */
  protected async eventually(withinMs: number, problem: () => string | undefined): Promise<void> {
    const { simulation, checker } = this;
    for (let waitedMs = 0; simulation.violations.length === 0; waitedMs += POLL_MS) {
      const found = problem();
      if (found === undefined) return simulation.tally.judged(checker);
      if (waitedMs > withinMs) return simulation.violated(checker, `after ${waitedMs} ms without faults: ${found}`);
      await simulation.until(POLL_MS, () => false);
    }
  }

  /** Sends a request for each item to one member after another, until it has succeeded. */
  protected async complete<Item>(items: readonly Item[], request: (item: Item, node: number) => Call): Promise<void> {
    const calls: Call[] = [];
    let attempts = 0;
    await this.eventually(SETTLE_MS, () => {
      const { members } = this.simulation;
      const failure = calls.find(({ error }) => error !== undefined)?.error?.message ?? 'no response';
      for (const [at, item] of items.entries()) {
        const last = calls[at];
        if (last === undefined || last.isRejected || last.error !== undefined)
          calls[at] = request(item, members[(at + attempts) % members.length]?.index ?? 0);
      }
      attempts++;
      const open = calls.find((call) => !isDone(call));
      return open && `${open.name}: ${failure}`;
    });
  }

  private disagreement(): string | undefined {
    const { members, clusterState } = this.simulation;
    const [deletion] = clusterState?.deletions?.running ?? [];
    if (deletion !== undefined) return `${deletion.bucket} is still being deleted`;
    const [first, ...others] = members.map(metadataAt);
    if (!others.every((other) => isDeepStrictEqual(first, other))) return 'the metadata of the members differs';
    return undelivered(this.simulation)[0] ?? this.writtenKeys.map((key) => this.difference(key)).find(Boolean);
  }

  /** Rule replicas-converge, before any read has repaired the key. Each owner lets values expire by its own time. */
  private difference(key: ObjectKey): string | undefined {
    const copies = ownedContainers(this.simulation, key);
    const [first] = copies;
    if (first === undefined) return undefined;
    if (!copies.every(({ causalClock }) => equalDotSets(causalClock, first.causalClock)))
      return `${key}: the clocks of its owners differ`;
    const latestMs = this.clocks.latest(this.simulation.world.nowMs);
    const lww = lwwUntil(this.simulation.clusterState ?? { buckets: new Map() }, key);
    const shown = copies.map(({ stored }) =>
      visible(stored.siblings, lww, latestMs)
        .map(({ dot, version }) => `${formatDot(dot)} until ${headOf(version).expiresMs ?? 'ever'}`)
        .join(', '),
    );
    if (new Set(shown).size === 1) return undefined;
    if (lww !== LWW_FOREVER || !copies.some((copy) => keepsExpiredWinner(copy, !this.simulation.areClocksRight)))
      return `${key}: its owners show [${shown.join('], [')}]`;
    this.judge(key, { excused: 'clocks differed' });
    return undefined;
  }
}

/**
 * Losers show at an owner that has dropped their winner as expired, before the bucket had LWW. Another owner keeps both
 * while its clock disagrees with the others, or until a time that was set back has reached the winner again.
 */
function keepsExpiredWinner({ machine, stored: { siblings } }: OwnedContainer, mayBeSetBack: boolean): boolean {
  const clocks = machine.node?.membership.peerClocks;
  if (clocks === undefined || siblings.length < 2) return false;
  const nowMs = clocks.nowMs();
  return siblings.some(({ version }) => {
    const { timestamp, expiresMs } = headOf(version);
    if (expiresMs === undefined) return false;
    return (mayBeSetBack && timestampMs(timestamp) > nowMs) || (!clocks.agrees && expiresMs <= nowMs);
  });
}

function metadataAt({ node }: Machine) {
  const { settings, buckets, access, deletions } = node?.membership.view?.state ?? {};
  return { settings, buckets: [...(buckets ?? [])].sort(), access, deletions };
}
