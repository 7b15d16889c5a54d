import { setTimeout as delay, setImmediate } from 'node:timers/promises';
import type { ConnectionPool } from '../http/connection-pool.ts';
import { getInBackground } from '../http/get-in-background.ts';
import type { NodeListener } from '../http/http-request.ts';

/** A distant node that has sent something this recently is considered alive. */
const RECENT_MS = 50;
/** Up to this round trip, probing before a write (which waits for a disk) makes it only 5 % slower. */
const NEAR_MS = 10;
/** Added to the timeout of a probe: the round trips in which a distant node accepts a connection and responds on it. */
const ROUND_TRIPS = 3;
/**
 * The wait for a probe has this many steps, and a pause of this process uses up only one. With a single timer, a client
 * that was paused before it could send the probe would blame the node.
 */
const STEPS = 10;
/** A probe stays open for this long, so that a node that hangs is not sent more of them. */
const TIMEOUT_MS = 10_000;

/**
 * Health probe: distinguishes a hanging node from a slow one.
 *
 * While a process is paused, its system continues to accept connections and data. Silence alone proves nothing either,
 * since a request may take as long as its client allows. But a live node responds to `GET /healthz` immediately, even
 * during an overload.
 */
export class HealthProbe implements NodeListener {
  /** When the node last sent anything, by `performance.now()`. */
  heardMs = Number.NEGATIVE_INFINITY;
  /** The shortest round trip so far, 0 before the first connection. */
  private roundTripMs = 0;
  private inFlight: Promise<unknown> | undefined;

  constructor(
    private readonly connections: ConnectionPool,
    private readonly onHang: () => void,
  ) {}

  readonly heard = (): void => {
    this.heardMs = performance.now();
  };

  readonly roundTrip = (tookMs: number): void => {
    this.roundTripMs = Math.min(this.roundTripMs || tookMs, tookMs);
  };

  /** Whether the node can be sent a write without a probe. */
  get isTrusted(): boolean {
    return this.roundTripMs > NEAR_MS && performance.now() - this.heardMs < RECENT_MS;
  }

  /** Probes the node, unless a probe is in flight. Never rejects: resolves with the error if there is no response. */
  ask(): Promise<unknown> {
    this.inFlight ??= this.send();
    return this.inFlight;
  }

  /** Probes the node, and resolves with whether it has sent anything within this time. */
  private async isAlive(withinMs: number): Promise<boolean> {
    const probedMs = performance.now();
    const stepMs = (withinMs + ROUND_TRIPS * this.roundTripMs) / STEPS;
    const ended = this.ask().then(() => true);
    for (let step = 0, isEnded = false; step < STEPS && !isEnded; step++) {
      isEnded = await Promise.race([ended, delay(stepMs, false, { ref: false })]);
      // First reads what has arrived while this process was busy.
      await setImmediate();
    }
    if (this.heardMs >= probedMs) return true;
    this.onHang();
    return false;
  }

  /**
   * Calls `onSilence` repeatedly while the node is silent for this time, and does not respond to probes either. Returns a
   * function that ends this. `busyMs`: additional time in which it is not expected to send anything.
   */
  watch(withinMs: number, busyMs: () => number, onSilence: (silentMs: number) => void): () => void {
    const beganMs = performance.now();
    let isDone = false;
    const poll = async (): Promise<void> => {
      await setImmediate();
      const silentMs = performance.now() - Math.max(beganMs, this.heardMs);
      const isSilent = silentMs >= withinMs + busyMs();
      if (isSilent && !isDone && !(await this.isAlive(withinMs)) && !isDone) onSilence(silentMs);
      if (!isDone) timer = setTimeout(poll, withinMs);
    };
    let timer = setTimeout(poll, withinMs);
    return () => {
      isDone = true;
      clearTimeout(timer);
    };
  }

  private async send(): Promise<unknown> {
    try {
      await getInBackground(this.connections, '/healthz', TIMEOUT_MS, this);
      return undefined;
    } catch (error) {
      return error;
    } finally {
      this.inFlight = undefined;
    }
  }
}
