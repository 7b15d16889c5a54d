import { type Delay, Relay } from '../cluster/relay.ts';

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
  private readonly links = new Relay();
  private readonly signs: Sign[] = [];
  private delays = NO_DELAYS;
  private delayedPieces = 0;

  /** Relays the connections to one port of a node. */
  async relay(port: number, isOfBadNode: boolean): Promise<void> {
    await this.links.listen(port, () => this.newDelay(isOfBadNode));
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
    this.links.release();
    return this.delayedPieces;
  }

  close(): void {
    this.links.close();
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
