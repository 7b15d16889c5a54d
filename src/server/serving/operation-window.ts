import type { TickBudget } from '../../platform/scheduling/tick-budget.ts';
import type { BodyBudget } from './body-budget.ts';

/** The approximate memory of an operation that has begun, without its value: a line, an item, or a key of a command. */
export const OPERATION_BYTES = 1024;
/** The fraction of the memory for bodies up to which input is read ahead of its window. */
export const READ_AHEAD_SHARE = 1 / 2;
/** The fraction up to which a connection may have several operations. */
const WINDOWS_SHARE = 3 / 4;
/** A window of `assured` operations does not depend on other connections, which may be stalled. */
const SIZE = { assured: 64, max: 1000 };
/** Larger windows than the assured one need fewer operations than this on all connections together. */
const TOTAL_MAX = 8192;
/** A step of the tick budget parses this many lines or commands that need no admission, such as invalid ones. */
const UNADMITTED_PER_STEP = 256;

export interface WindowDeps {
  readonly budget: BodyBudget;
  readonly tickBudget: TickBudget;
  /** The operations in all windows. */
  windowedOperations: number;
}

/**
 * Limits how many operations of a streamed batch or a Redis pipeline have begun and lack their response (rule
 * bounded-input). An operation takes a hundred times the memory of a short line, so the rest waits as unparsed bytes.
 * One operation always fits: every connection makes progress, and asks again whenever it has sent a response.
 */
export class OperationWindow {
  private size = 0;
  /** The parsing since the last wait for the tick budget, in steps. */
  private steps = 0;

  constructor(
    private readonly deps: WindowDeps,
    /** Called when a wait for the tick budget has ended. */
    private readonly onStep: () => void,
  ) {}

  get hasRoom(): boolean {
    const { size, deps } = this;
    if (this.steps >= 1 || size >= SIZE.max) return false;
    if (size >= SIZE.assured && deps.windowedOperations >= TOTAL_MAX) return false;
    return size === 0 || deps.budget.makeRoom(0, WINDOWS_SHARE);
  }

  resize(size: number): void {
    this.deps.windowedOperations += size - this.size;
    this.size = size;
  }

  /** Call it for a line or command that admission does not pace, because it needs no key. */
  noteUnadmitted(): void {
    this.noteParsing(1 / UNADMITTED_PER_STEP);
  }

  /** After a whole step of parsing, the window has no room until the tick budget allows the next one. */
  noteParsing(steps: number): void {
    const isWaiting = this.steps >= 1;
    this.steps += steps;
    if (isWaiting || this.steps < 1) return;
    void this.deps.tickBudget.firstStep().then(() => {
      this.steps = 0;
      this.onStep();
    });
  }
}
