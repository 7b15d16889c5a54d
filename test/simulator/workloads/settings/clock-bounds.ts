import type { ClusterShape, Plan } from '../../planning/plan.ts';
import type { Simulation } from '../../simulation.ts';
import { roll } from '../../world/chance.ts';
import { wallMsOf } from '../../world/world.ts';
import type { Call } from './call.ts';

/** The timestamps of a restarted node are up to 250 ms ahead, and heartbeats bring the time a little late. */
const SLACK_MS = 300;
/** After its time was set back, a node advances its timestamps in steps of this size, and its peers follow. */
const STEP_MS = 500;

/**
 * The range in which every node's time must lie at a moment of the simulated world. It follows from the plan's clocks
 * alone, so a node that is mistaken about the time cannot excuse itself.
 */
export class ClockBounds {
  constructor(private readonly simulation: Simulation) {}

  /** A clock may be set back while the call is in flight. */
  earliest({ calledMs, doneMs }: Call): number {
    return this.extreme(Math.min, calledMs, doneMs) - SLACK_MS;
  }

  latest(atMs: number): number {
    const isSetBack = this.simulation.plan.faults.some((fault) => fault.kind === 'clock' && fault.jumpMs < 0);
    return this.extreme(Math.max, atMs) + SLACK_MS + (isSetBack ? STEP_MS : 0);
  }

  /** Whether the first write has the earlier timestamp, whichever nodes gave them. */
  areInOrder(first: Call, second: Call): boolean {
    return this.latest(first.doneMs) < this.earliest(second);
  }

  /** The most by which two clocks may have differed until then. */
  apartMs(atMs: number): number {
    return this.extreme(Math.max, atMs) - this.extreme(Math.min, atMs);
  }

  /** A node may take its time from one clock, and keep it at the rate of another. */
  private extreme(of: (...values: number[]) => number, atMs: number, jumpsUntilMs = atMs): number {
    const { plan, machines, world, sinceReadyMs } = this.simulation;
    const offsets = machines.map(({ index }) => plan.shape.clocks[index]?.offsetMs ?? 0);
    let offsetMs = of(...offsets);
    for (const fault of plan.faults) {
      if (fault.kind !== 'clock' || fault.atMs > sinceReadyMs + jumpsUntilMs - world.nowMs) continue;
      offsets[fault.node] = (offsets[fault.node] ?? 0) + fault.jumpMs;
      offsetMs = of(offsetMs, ...offsets);
    }
    const rate = of(...machines.map(({ clock }) => clock.rate));
    return wallMsOf(world, { rate, offsetMs }) + rate * (atMs - world.nowMs);
  }
}

/** Between clocks that are a minute apart, little is promised of a short `ttl`. So half of such plans get better ones. */
export function oftenSynchronised({ seed, shape }: Plan): ClusterShape {
  if (roll(seed, 811) < 0.5) return shape;
  return { ...shape, clocks: shape.clocks.map(({ offsetMs }) => ({ rate: 1, offsetMs: offsetMs % 200 })) };
}
