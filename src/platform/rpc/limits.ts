export interface RpcLimits {
  readonly frameBytesMax: number;
  /** The maximum per peer: sent, but not yet passed to the operating system. */
  readonly queueBytesMax: number;
  /** Handshake timeout, from dialing or accepting. */
  readonly handshakeMs: number;
  /** Accepted connections without a complete handshake. One more closes the oldest. */
  readonly strangersMax: number;
  /** Connected nodes that are not peers. */
  readonly guestsMax: number;
  /** How long stopping waits for peers that do not read. */
  readonly stopMs: number;
}

export const DEFAULT_RPC_LIMITS: RpcLimits = {
  frameBytesMax: 64 * 1024 * 1024,
  queueBytesMax: 64 * 1024 * 1024,
  handshakeMs: 2_000,
  strangersMax: 64,
  guestsMax: 64,
  stopMs: 2_000,
};

/**
 * TCP keep-alive: after this idle time the operating system probes a connection, each second. After ten probes without
 * a response it closes the connection. Heartbeats detect a silent peer sooner, but not whether its machine is
 * reachable.
 */
export const KEEP_ALIVE_MS = 2_000;
