import { setTimeout as delay, setImmediate } from 'node:timers/promises';
import { type Connections, getInBackground, type NodeListener } from './http-request.ts';

/** A distant node that has sent something this recently is considered alive. */
const RECENT_MS = 50;
/** Up to this round trip, probing before a write (which waits for a disk) makes it only 5 % slower. */
const NEAR_MS = 10;
/** Added to the timeout of a probe: the round trips in which a distant node accepts a connection and responds on it. */
const ROUND_TRIPS = 3;
/** A probe stays open for this long: whenever the response comes, the node is back. */
const TIMEOUT_MS = 10_000;
const PROBE_EVERY_MS = 1000;

/**
 * Health probe: distinguishes a hanging node from a slow one.
 *
 * While a process is paused, its system continues to accept connections and data. Silence alone proves nothing either,
 * since a request may take as long as its client allows. But a live node responds to `GET /healthz` immediately, even
 * during an overload.
 */
export class HealthProbe implements NodeListener {
  private heardMs = Number.NEGATIVE_INFINITY;
  /** The shortest round trip so far, 0 before the first connection. */
  private roundTripMs = 0;
  private isUnresponsive = false;
  private inFlight: Promise<void> | undefined;
  private probedMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly connections: Connections,
    private readonly onHang: () => void,
  ) {}

  readonly heard = (): void => {
    this.heardMs = performance.now();
    this.isUnresponsive = false;
  };

  readonly connected = (tookMs: number): void => {
    this.roundTripMs = Math.min(this.roundTripMs || tookMs, tookMs);
  };

  /** Whether the node can be sent a write without a probe. */
  get isTrusted(): boolean {
    return this.roundTripMs > NEAR_MS && performance.now() - this.heardMs < RECENT_MS;
  }

  /** Whether the node has sent nothing since it was probed. Starts another probe if that was long ago. */
  get isHung(): boolean {
    if (this.isUnresponsive && performance.now() - this.probedMs >= PROBE_EVERY_MS) this.inFlight ??= this.send();
    return this.isUnresponsive;
  }

  /** Probes the node, and resolves with whether it has sent anything within this time. */
  async isAlive(withinMs: number): Promise<boolean> {
    const probedMs = performance.now();
    this.inFlight ??= this.send();
    await Promise.race([this.inFlight, delay(withinMs + ROUND_TRIPS * this.roundTripMs)]);
    // First reads what has arrived while this process was busy.
    await setImmediate();
    if (this.heardMs >= probedMs) return true;
    this.isUnresponsive = true;
    this.onHang();
    return false;
  }

  /**
   * Calls `missed` repeatedly while the node is silent for this time, and does not respond to probes either. Returns a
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

  /** Never rejects: `heardMs` shows whether the node has responded. */
  private async send(): Promise<void> {
    this.probedMs = performance.now();
    await getInBackground(this.connections, '/healthz', TIMEOUT_MS, this);
    this.inFlight = undefined;
  }
}
