import type { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { HedgeDelay } from '../../../core/hedging/hedge-delay.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { CallDone } from '../../../platform/rpc/calls.ts';
import type { OutcomeListener } from '../api.ts';

/** How one kind of message reaches a node, and how its reply comes back. */
export interface Channel<Message, Reply> {
  /** Learns from the replies of other nodes how long to wait before a hedge. */
  readonly hedge?: HedgeDelay | undefined;
  /** For a hedge that would disturb the first node: how long to wait for that at least, unless it is clearly slow. */
  patienceMs?(to: NodeId): number;
  /**
   * Whether a request that has ended stops waiting for a suspected node: the message then fails. Otherwise every request
   * stays in memory until its timeout while a node is frozen, and each garbage collection takes several times as long.
   */
  readonly abandonsSuspects?: boolean;
  /**
   * Handles a message to this node. It calls `listener` once, possibly before it returns, or throws instead. A
   * `Rejection` means that the message had no effect, and that another node may succeed.
   */
  local(message: Message, timeoutMs: number, listener: LocalListener<Reply>): void;
  encode(out: ByteWriter, message: Message): void;
  /** Sends the encoded message to another node, as `Calls.call` does. */
  call(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone, message: Message): void;
  /** `body` is valid during the call only. Errors: DecodeError; the StoreError that the node has sent. */
  decode(body: ByteReader, message: Message, from: NodeId): Reply;
  /** Is told how long each reply took, also this node's, and those that come after the end of the request. */
  measured?(message: Message, tookMs: number, nowMs: number, from: NodeId): void;
}

/** For messages that a request sends only to this node. */
export type LocalChannel<Message, Reply> = Pick<
  Channel<Message, Reply>,
  'local' | 'hedge' | 'patienceMs' | 'abandonsSuspects' | 'measured'
>;

export type Channels<Message, Reply> = (message: Message) => Channel<Message, Reply> | LocalChannel<Message, Reply>;

/** Its methods are not bound. */
export interface LocalListener<Reply> extends OutcomeListener<Reply> {
  /**
   * For a message that waits in a queue: `cancel` is called if the request ends first. If it returns true, the message
   * was still waiting, and the channel will not call the listener.
   */
  cancelAtEnd(cancel: () => boolean): void;
}
