import { isSameAddress, type PeerAddress } from '../../contracts/ports.ts';

/** A peer's possible addresses: the given ones, and the one that it reported when it dialed. */
export class PeerAddresses {
  private reported: PeerAddress | undefined;
  private position = 0;
  /** The reported one is last, so that a process started by mistake is not found before the right one. */
  all: readonly PeerAddress[];

  constructor(private given: readonly PeerAddress[]) {
    this.all = given;
  }

  get next(): PeerAddress | undefined {
    return this.all[this.position];
  }

  failed(address: PeerAddress | undefined): void {
    const isNext = address !== undefined && this.next !== undefined && isSameAddress(address, this.next);
    if (isNext) this.position = (this.position + 1) % this.all.length;
  }

  /** Replaces the addresses that were given before. Returns whether there is a new one. */
  setGiven(addresses: readonly PeerAddress[]): boolean {
    this.given = addresses;
    return this.renew(this.next);
  }

  /** Notes the address that the peer has reported, and tries it next. Returns whether it is new. */
  setReported(address: PeerAddress): boolean {
    this.reported = address;
    return this.renew(address);
  }

  private renew(next: PeerAddress | undefined): boolean {
    const { given, reported, all: before } = this;
    const isIn = (list: readonly PeerAddress[]) => (one: PeerAddress) =>
      list.some((other) => isSameAddress(one, other));
    this.all = reported === undefined || isIn(given)(reported) ? given : [...given, reported];
    this.position = Math.max(0, next === undefined ? 0 : this.all.findIndex((one) => isSameAddress(one, next)));
    return !this.all.every(isIn(before));
  }
}
