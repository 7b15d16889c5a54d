import { type Delay, SlowLink } from '../cluster/slow-link.ts';
import type { Unavailable } from './subject.ts';

/** The address at which nodes dial each other. They listen at 127.0.0.1, on the same ports. */
export const RELAY_HOST = '127.0.1.1';

/** In milliseconds. Infinity loses everything. */
export interface LinkDelays {
  readonly toBadMs: number;
  readonly fromBadMs: number;
}

/** Whether a piece from the dialing side of a connection shows that this is the bad node. */
type Sign = (piece: Buffer, isFirst: boolean) => boolean;

const NO_DELAYS: LinkDelays = { toBadMs: 0, fromBadMs: 0 };

/**
 * Relays all connections between nodes, and delays those of the bad node on demand. The healthy nodes' connections are
 * relayed too: otherwise the bad node would be the slowest even before its fault, and might be avoided already.
 */
export class PeerLinks {
  private readonly links: SlowLink[] = [];
  private readonly signs: Sign[] = [];
  private delays = NO_DELAYS;
  private delayedPieces = 0;

  private constructor() {}

  static create(platform = process.platform): PeerLinks | Unavailable {
    return platform === 'linux' ? new PeerLinks() : { reason: `it needs Linux, to relay connections at ${RELAY_HOST}` };
  }

  /** Relays the connections to one port of a node. */
  async relay(port: number, isOfBadNode: boolean): Promise<void> {
    this.links.push(await SlowLink.listen(RELAY_HOST, port, port, () => this.newDelay(isOfBadNode)));
  }

  /** Call it before the bad node dials. */
  recognize(sign: Sign): void {
    this.signs.push(sign);
  }

  slowDown(delays: LinkDelays): void {
    this.delays = delays;
    this.delayedPieces = 0;
  }

  /** Ends the fault, and returns the number of pieces that it has delayed. */
  restore(): number {
    this.delays = NO_DELAYS;
    for (const link of this.links) link.release();
    return this.delayedPieces;
  }

  close(): void {
    for (const link of this.links) link.close();
  }

  private newDelay(isBadListening: boolean): Delay {
    let isBadDialing = false;
    let isFirst = true;
    return (direction, piece) => {
      if (direction === 'there') {
        isBadDialing ||= this.signs.some((sign) => sign(piece, isFirst));
        isFirst = false;
      }
      // Two processes of the bad machine do not need its network.
      if (isBadDialing === isBadListening) return 0;
      const isToBad = (direction === 'there') === isBadListening;
      const delayMs = isToBad ? this.delays.toBadMs : this.delays.fromBadMs;
      if (delayMs > 0) this.delayedPieces++;
      return delayMs;
    };
  }
}
