import type { Clock, Timer } from '../../../src/platform/contracts/ports.ts';
import { mix } from './chance.ts';

export interface Cancellable {
  cancel(): void;
}

interface Event {
  readonly atMs: number;
  readonly order: number;
  readonly label: number;
  task: (() => void) | undefined;
}

/**
 * Virtual time: one heap of events. The earliest runs, then every promise continuation that it set free, then time
 * moves on. Nothing else drives the cluster, so that the same plan gives the same run; {@link World.hash} says whether
 * it did.
 */
export class World {
  private readonly heap: Event[] = [];
  private readonly turns = new Turns();
  private order = 0;
  private eventHash = 0;
  private time = 0;
  /** Events run so far. */
  events = 0;
  /** Called after each event, when all that it set free has run. */
  afterEvent: (() => void) | undefined;

  constructor(readonly seed: number) {}

  get nowMs(): number {
    return this.time;
  }

  /** Of the times and labels of all events so far. */
  get hash(): string {
    return (this.eventHash >>> 0).toString(16).padStart(8, '0');
  }

  /** `label` tells kinds of events apart in the hash. */
  schedule(delayMs: number, label: number, task: () => void): Cancellable {
    const event: Event = { atMs: this.time + Math.max(0, delayMs), order: this.order++, label, task };
    this.push(event);
    return {
      cancel() {
        event.task = undefined;
      },
    };
  }

  /** Runs until virtual time `untilMs`, or until `isOver`. */
  async run(untilMs: number, isOver: () => boolean = () => false): Promise<void> {
    await this.turns.next();
    for (let next = this.heap[0]; next !== undefined && next.atMs <= untilMs && !isOver(); next = this.heap[0]) {
      this.pop();
      const { task } = next;
      if (task === undefined) continue;
      this.time = next.atMs;
      this.events++;
      this.note(next.label);
      task();
      await this.turns.next();
      this.afterEvent?.();
    }
    if (!isOver()) this.time = Math.max(this.time, untilMs);
  }

  /** Something that happened, for the hash. */
  note(what: number): void {
    this.eventHash = mix(this.eventHash ^ what, Math.floor(this.time * 1000) | 0);
  }

  private push(event: Event): void {
    const { heap } = this;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent];
      if (above === undefined || !isBefore(event, above)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = event;
  }

  private pop(): void {
    const { heap } = this;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let at = 0;
    for (;;) {
      const left = heap[2 * at + 1];
      if (left === undefined) break;
      const right = heap[2 * at + 2];
      const child = right !== undefined && isBefore(right, left) ? right : left;
      if (!isBefore(child, last)) break;
      heap[at] = child;
      at = child === left ? 2 * at + 1 : 2 * at + 2;
    }
    heap[at] = last;
  }
}

function isBefore(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}

/** Kinds of events, for the event hash and the trace. */
export const LABEL = {
  timer: 1,
  deliver: 2,
  link: 3,
  disk: 4,
  operation: 5,
  fault: 6,
  probe: 7,
} as const;

/** Kept from before the traps are set. */
const later = setImmediate;
/** Measured: a turn of its own per event costs 1.3 us, one of a batch 0.7 us. */
const BATCH = 256;

/**
 * Turns of the real event loop. Each comes when every promise continuation that can run has run, and every rejection
 * that nobody took has been told of: Node does both between any two immediates, also of those that were queued
 * together.
 */
class Turns {
  private left = 0;
  private waiting: (() => void) | undefined;

  /** One caller at a time. */
  next(): Promise<void> {
    return new Promise((resolve) => {
      this.waiting = resolve;
      if (this.left === 0) this.fill();
    });
  }

  private fill(): void {
    this.left = BATCH;
    for (let i = 0; i < BATCH; i++) later(this.take);
  }

  private readonly take = (): void => {
    this.left--;
    const { waiting } = this;
    this.waiting = undefined;
    waiting?.();
  };
}

/**
 * One life of a simulated process: from its start to its crash. What was under way when it ends never happens; while it
 * is paused, what is due waits, as behind SIGSTOP.
 */
export class NodeLife {
  private state: 'running' | 'paused' | 'over' = 'running';
  private held: (() => void)[] = [];

  get isOver(): boolean {
    return this.state === 'over';
  }

  get isPaused(): boolean {
    return this.state === 'paused';
  }

  run(task: () => void): void {
    if (this.state === 'running') task();
    else if (this.state === 'paused') this.held.push(task);
  }

  pause(): void {
    if (this.state === 'running') this.state = 'paused';
  }

  resume(): void {
    if (this.state !== 'paused') return;
    this.state = 'running';
    const { held } = this;
    this.held = [];
    for (const task of held) this.run(task);
  }

  end(): void {
    this.state = 'over';
    this.held = [];
  }
}

/** What a machine's clock is off by. It outlives the process. */
export interface ClockError {
  /** Milliseconds that people's time is ahead. Jumps. */
  offsetMs: number;
  /** How fast its time goes: 1.01 gains 1 %. */
  readonly rate: number;
}

/** 2026-01-01: where virtual people's time begins. */
const START_WALL_MS = 1_767_225_600_000;

/** What people's clock on the machine shows. */
export const wallMsOf = (world: World, { rate, offsetMs }: ClockError): number =>
  START_WALL_MS + world.nowMs * rate + offsetMs;

/**
 * A machine's clock as one life of its process sees it. Its monotonic time runs fast or slow, but never back, whatever
 * people's time does.
 */
export function simulatedClock(world: World, error: ClockError, life: NodeLife): Clock {
  return {
    wallMs: () => Math.floor(wallMsOf(world, error)),
    monotonicMs: () => world.nowMs * error.rate,
    after(delayMs: number, task: () => void): Timer {
      let isCancelled = false;
      const event = world.schedule(delayMs / error.rate, LABEL.timer, () => {
        life.run(() => {
          if (!isCancelled) task();
        });
      });
      return {
        cancel() {
          isCancelled = true;
          event.cancel();
        },
      };
    },
  };
}
