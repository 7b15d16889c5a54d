import type { ObjectKey } from '../../../../src/core/ids.ts';
import { BackedUpKeys } from '../../../../src/features/backups/backed-up-keys.ts';
import { votesOf } from '../../../../src/features/backups/changes/votes.ts';
import { ofCurrentMembers } from '../../../../src/features/backups/restored-cluster.ts';
import type { Simulation } from '../../simulation.ts';
import { roll } from '../../world/chance.ts';
import type { Machine } from '../../world/machine.ts';
import { LABEL } from '../../world/world.ts';
import { RecordedChain } from './recorded-chain.ts';

const POLL_MS = 100;
/** Reading a cut takes a scan of each replica. */
const SCANNED_PARTITIONS_MAX = 320;

/** All changes of a majority of each partition's owners, up to one timestamp. */
export interface RecordedCut {
  readonly name: string;
  /** As `dump --from` reads them. */
  readonly keys: BackedUpKeys;
  /** It has all that its nodes had stored by this time of the world. */
  readonly completeMs: number;
}

/** Copies all nodes and saves their changes, as `quorate backup` does. A node that restarts is copied again. */
export class CutRecorder {
  private readonly chains: RecordedChain[] = [];

  constructor(private readonly simulation: Simulation) {}

  recordFor(forMs: number): void {
    const { world, machines } = this.simulation;
    const endMs = world.nowMs + forMs;
    const pollAll = (): void => {
      const isLast = world.nowMs >= endMs || this.simulation.healed;
      for (const machine of machines) if (machine.node !== undefined) this.chainOf(machine).poll(isLast);
      if (!isLast) world.schedule(POLL_MS, LABEL.operation, pollAll);
    };
    pollAll();
  }

  /** Cuts right after drawn changes of the wanted keys. It leaves out those that lack a majority. Call it only once. */
  async *cuts(countMax: number, isWanted: (key: ObjectKey) => boolean): AsyncGenerator<RecordedCut> {
    const { plan, tally, members, violations } = this.simulation;
    const all = this.chains.flatMap((chain) => chain.pointsOf(isWanted));
    const count = Math.min(countMax, all.length, Math.ceil(SCANNED_PARTITIONS_MAX / plan.shape.partitions));
    const drawn = Array.from({ length: count }, (_, at) => all[Math.floor(all.length * roll(plan.seed, 185, at))]);
    const points = drawn.filter((one) => one !== undefined).sort((a, b) => a.timestamp - b.timestamp);
    for (const [at, point] of points.entries()) {
      if (violations.length > 0) return;
      const { timestamp } = point;
      const covering = this.chains.filter((chain) => chain.covers(point));
      const reached = await Promise.all(covering.map((chain) => chain.advance(timestamp)));
      const omitted = roll(plan.seed, 186, at) < 0.2 ? members[at % members.length]?.id : undefined;
      const copies = ofCurrentMembers(reached.filter(({ identity }) => identity.node !== omitted));
      if (copies.length === 0 || votesOf(copies).some((votes) => votes <= 0)) continue;
      if (copies.length < members.length) tally.note('a cut lacked a node');
      // The moments of a follower leave out what only a minority has. The folders of `quorate backup` do not.
      const isMoment = roll(plan.seed, 187, at) < 0.5;
      yield {
        name: `the ${isMoment ? 'moment' : 'backup'} of ${copies.map(({ identity }) => identity.node)} at ${timestamp}`,
        keys: new BackedUpKeys(copies.map((copy) => ({ ...copy, ...(isMoment && { isMoment }) }))),
        completeMs: Math.min(...copies.map(({ completeMs }) => completeMs)),
      };
    }
  }

  private chainOf(machine: Machine): RecordedChain {
    const last = this.chains.findLast((chain) => chain.machine === machine);
    if (last?.isRunning) return last;
    const chain = new RecordedChain(machine);
    this.chains.push(chain);
    return chain;
  }
}
