import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Random } from '../../../platform/contracts/ports.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { readPublication } from './messages.ts';
import type { Subscriptions } from './subscriptions.ts';

export const PUBLISH_MESSAGES = defineMethod('publish', 60);

export interface LinkDeps {
  readonly clock: Clock;
  readonly calls: Pick<Calls, 'call'>;
  readonly isUp: (peer: NodeId) => boolean;
  readonly random: Random;
}

/** Some messages of one publisher, encoded. */
export interface Parcel {
  readonly bytes: Uint8Array;
  readonly messages: number;
  /** Gets the peer's number of receivers of each message. Undefined if they may be lost. */
  readonly done: (receivers: readonly number[] | undefined) => void;
}

/** A publisher waits for no peer longer than this, and not at all for one that has been silent for as long. */
export const WAIT_MS = 100;
/** Publishers do not wait for a peer whose latest replies all took longer than this, unless its backlog grows. */
const SLOW_MS = 20;
const SLOW_REPLIES = 3;
const CALL_MS = 5000;
/** Pub/sub shares the connection with reads and writes, and must fill neither its queue nor its calls. */
const CALLS_MAX = 4;
const CALL_BYTES = 256 * 1024;
/** While more than this waits for a peer, further messages for it are dropped. */
const BACKLOG_BYTES_MAX = 16 * 1024 * 1024;
const PARCEL_BYTES = 200;

/** Sends messages to one peer, in order and at most once. Those that wait for a call share the next one. */
export class PeerLink {
  private readonly waiting: Parcel[] = [];
  private backlogBytes = 0;
  private calls = 0;
  /** Tells the calls of this link from those of an earlier process. */
  private readonly runId: number;
  private sequence = 0;
  /** The latest reply, or the first call after a pause. */
  private progressMs = 0;
  private slowReplies = 0;
  private hasFailed = false;

  constructor(
    private readonly peer: NodeId,
    private readonly deps: LinkDeps,
  ) {
    this.runId = new ByteReader(deps.random.bytes(4)).u32();
  }

  /** Whether publishers wait for this peer. That tells them its receivers, and keeps them from outpacing it. */
  get isAwaited(): boolean {
    const isSilent = this.calls > 0 && this.deps.clock.monotonicMs() - this.progressMs >= WAIT_MS;
    const isSlow = this.slowReplies >= SLOW_REPLIES && this.backlogBytes < CALL_BYTES;
    return !isSilent && !isSlow && this.deps.isUp(this.peer);
  }

  send(parcel: Parcel): void {
    // A peer that only pauses gets its messages late. One that is gone would get them by the gigabyte when it is back.
    if (this.backlogBytes > BACKLOG_BYTES_MAX || (this.hasFailed && !this.deps.isUp(this.peer)))
      return parcel.done(undefined);
    this.waiting.push(parcel);
    this.backlogBytes += sizeOf(parcel);
    this.sendWaiting();
  }

  private sendWaiting(): void {
    const { clock, calls } = this.deps;
    while (this.calls < CALLS_MAX && this.waiting.length > 0) {
      const out = new ByteWriter().u32(this.runId).varint(++this.sequence);
      let count = 0;
      for (; count < this.waiting.length && out.length < CALL_BYTES; count++)
        out.raw((this.waiting[count] as Parcel).bytes);
      const parcels = this.waiting.splice(0, count);
      for (const parcel of parcels) this.backlogBytes -= sizeOf(parcel);
      const sentMs = clock.monotonicMs();
      if (this.calls++ === 0) this.progressMs = sentMs;
      calls.call(this.peer, PUBLISH_MESSAGES, out.view(), CALL_MS, (outcome) =>
        this.ended(parcels, sentMs, outcome.kind === 'reply' ? outcome.body : undefined),
      );
    }
  }

  private ended(parcels: readonly Parcel[], sentMs: number, reply: ByteReader | undefined): void {
    const nowMs = this.deps.clock.monotonicMs();
    this.calls--;
    this.hasFailed = reply === undefined;
    if (reply !== undefined) {
      this.progressMs = nowMs;
      this.slowReplies = nowMs - sentMs > SLOW_MS ? this.slowReplies + 1 : 0;
    }
    const dropped = this.hasFailed && !this.deps.isUp(this.peer) ? this.waiting.splice(0) : [];
    if (dropped.length > 0) this.backlogBytes = 0;
    this.sendWaiting();
    for (const { messages, done } of parcels) done(reply && Array.from({ length: messages }, () => reply.varint()));
    for (const { done } of dropped) done(undefined);
  }
}

const sizeOf = ({ bytes }: Parcel): number => PARCEL_BYTES + bytes.length;

/** The receiving end of all links. Replies with the number of receivers of each message. */
export function publishHandler(subscriptions: Subscriptions): RequestHandler {
  const latestCalls = new Map<NodeId, { readonly runId: number; readonly sequence: number }>();
  return (body, request) => {
    const [runId, sequence] = [body.u32(), body.varint()];
    const latest = latestCalls.get(request.from);
    // After a reconnection, the old connection may still have calls. They would break the order.
    if (latest?.runId === runId && latest.sequence >= sequence) throw new StoreError('conflict', 'overtaken');
    latestCalls.set(request.from, { runId, sequence });
    const out = new ByteWriter();
    while (body.remaining > 0) out.varint(subscriptions.deliver(body.string(), readPublication(body)));
    request.reply(out.view());
  };
}
