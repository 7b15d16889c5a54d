import { Fifo } from '../../../core/fifo.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { AdmissionControl } from '../../serving/admission/admission-control.ts';
import { GIVE_UP_MS } from '../../serving/admission/flow.ts';
import { areaOf, isDataArea } from '../request/request-target.ts';
import type { Connection } from './connection.ts';

/** If each of this many successive ticks has accepted a connection, more are probably waiting. */
const BUSY_TICKS = 4;
/** Enough for a method, and the part of the path that names its area. */
const TARGET_PREFIX_BYTES = 32;
const DEFERRED_MS_MAX = 500;
const RESUMED_PER_TICK = 4;

interface Deferred {
  readonly sinceMs: number;
  resume(): void;
}

/**
 * Keeps the operating system's queue of new connections short. Node accepts one connection in each event-loop tick, so
 * ticks of 5 ms admit only 200 a second. The others would wait unseen and in no fair order, health checks among them.
 * Their clients would give up and connect again, and the node would serve only requests that nobody awaits.
 *
 * 1. New work is held back until a tick finds no connection.
 * 2. If that takes long, data requests on new connections are not even parsed until then. The newest go first.
 */
export class AcceptQueue {
  private readonly deferred = new Fifo<Deferred>();
  private isTicking = false;
  private hasAccepted = false;
  private busyTicks = 0;
  private busySinceMs = 0;

  constructor(
    private readonly clock: Clock,
    private readonly admission: Pick<AdmissionControl, 'hold' | 'resume'>,
  ) {}

  accepted(): void {
    if (!this.isTicking) setImmediate(this.endTick);
    this.isTicking = true;
    this.hasAccepted = true;
  }

  /** Calls `serve` for a new connection with these first bytes, now or later; or `reject` if its client has given up. */
  whenDue(
    connection: Pick<Connection, 'socket' | 'defer'>,
    first: Buffer,
    serve: () => void,
    reject: () => void,
  ): void {
    const sinceMs = this.clock.monotonicMs();
    if (this.busyTicks < BUSY_TICKS || sinceMs - this.busySinceMs < GIVE_UP_MS || !isDataRequest(first)) return serve();
    const { socket } = connection;
    connection.defer();
    const resume = (): void => {
      if (!socket.writable) return;
      if (socket.readableEnded) reject();
      else serve();
    };
    this.deferred.push({ sinceMs, resume });
  }

  private readonly endTick = (): void => {
    const { deferred } = this;
    const nowMs = this.clock.monotonicMs();
    if (this.hasAccepted) {
      if (this.busyTicks === 0) this.busySinceMs = nowMs;
      if (++this.busyTicks === BUSY_TICKS) this.admission.hold();
    } else {
      if (this.busyTicks >= BUSY_TICKS) this.admission.resume();
      this.busyTicks = 0;
      for (let i = 0; i < RESUMED_PER_TICK; i++) deferred.pop()?.resume();
    }
    while (nowMs - (deferred.first?.sinceMs ?? nowMs) >= DEFERRED_MS_MAX) deferred.shift()?.resume();
    this.hasAccepted = false;
    this.isTicking = this.busyTicks > 0 || deferred.size > 0;
    if (this.isTicking) setImmediate(this.endTick);
  };
}

function isDataRequest(first: Buffer): boolean {
  const [, target = ''] = first.toString('latin1', 0, TARGET_PREFIX_BYTES).split(' ');
  return isDataArea(areaOf(target));
}
