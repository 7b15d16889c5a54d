import { describe, expect, it } from 'vitest';
import { PeerAddresses } from './peer-addresses.ts';

const at = (port: number) => ({ host: 'h', port });
const [one, two, three] = [at(1), at(2), at(3)];

describe('the addresses of a peer', () => {
  it('are tried in turn, from the first to the last and again', () => {
    const addresses = new PeerAddresses([one, two]);
    const tried = [1, 2, 3].map(() => {
      const { next } = addresses;
      addresses.failed(next);
      return next;
    });
    expect(tried).toEqual([one, two, one]);
  });

  it('may be none, until the peer tells one', () => {
    const addresses = new PeerAddresses([]);
    addresses.failed(addresses.next);
    expect(addresses.next).toBeUndefined();
    expect(addresses.setReported(one)).toBe(true);
    expect(addresses.next).toEqual(one);
  });

  it('include the one that the peer has told: it is tried next, and listed last', () => {
    const addresses = new PeerAddresses([one, two]);
    expect(addresses.setReported(three)).toBe(true);
    expect(addresses.setReported(three)).toBe(false);
    expect(addresses.next).toEqual(three);
    expect(addresses.all).toEqual([one, two, three]);
    addresses.failed(three);
    expect(addresses.next).toEqual(one);
  });

  it('name none twice, and forget what the peer had told before', () => {
    const addresses = new PeerAddresses([one, two]);
    addresses.setReported(three);
    expect(addresses.setReported(two)).toBe(false);
    expect(addresses.all).toEqual([one, two]);
    expect(addresses.next).toEqual(two);
  });

  it('go on where they were when others are given, if that one is still there', () => {
    const addresses = new PeerAddresses([one, two]);
    addresses.failed(one);
    expect(addresses.setGiven([three, two])).toBe(true);
    expect(addresses.next).toEqual(two);
    expect(addresses.setGiven([three])).toBe(false);
    expect(addresses.next).toEqual(three);
  });

  it('do not skip one that was not tried when an earlier attempt fails late', () => {
    const addresses = new PeerAddresses([one]);
    addresses.setReported(two);
    addresses.failed(one);
    expect(addresses.next).toEqual(two);
  });
});
