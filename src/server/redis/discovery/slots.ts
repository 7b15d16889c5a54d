import type { ClientNode } from '../../../admin/api.ts';

export const SLOTS = 16_384;

export interface SlotRange {
  readonly from: number;
  /** Inclusive. */
  readonly to: number;
  readonly node: ClientNode;
}

/**
 * Spreads the slots evenly over the ready nodes. Every node accepts all keys, so this only balances the clients. The
 * slots of a node that is not ready are spread over the others, which keep their own.
 */
export function slotRanges(nodes: readonly ClientNode[]): readonly SlotRange[] {
  const ready = nodes.filter(({ isReady }) => isReady);
  const shares = split(0, SLOTS, nodes);
  return shares.flatMap((share) => (share.node.isReady ? [share] : split(share.from, share.to + 1, ready)));
}

function split(from: number, end: number, nodes: readonly ClientNode[]): readonly SlotRange[] {
  const startOf = (index: number): number => from + Math.floor(((end - from) * index) / nodes.length);
  return nodes
    .map((node, index) => ({ from: startOf(index), to: startOf(index + 1) - 1, node }))
    .filter((range) => range.from <= range.to);
}

/** The polynomial of CRC-16/XMODEM. */
const POLYNOMIAL = 0x1021;

/** The slot of a key's hash tag, the text within the first braces, or else of the whole key. */
export function slotOf(key: string): number {
  const tag = /^[^{]*\{([^}]+)\}/.exec(key)?.[1] ?? key;
  let sum = 0;
  for (let at = 0; at < tag.length; at++) {
    sum ^= tag.charCodeAt(at) << 8;
    for (let bit = 0; bit < 8; bit++) sum = ((sum << 1) ^ (sum & 0x8000 ? POLYNOMIAL : 0)) & 0xffff;
  }
  return sum % SLOTS;
}
