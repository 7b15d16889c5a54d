import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { EncodedReceipt } from '../../src/core/versions/receipt.ts';

/** Receipts are equal if their fields are, whichever bytes they are views of. */
function equalReceipts(a: unknown, b: unknown): boolean | undefined {
  if (!(a instanceof EncodedReceipt && b instanceof EncodedReceipt)) return undefined;
  return isDeepStrictEqual(a.decode(), b.decode());
}

/** A shortcut: Vitest compares bytes one by one, which takes a second for 100 kB. */
function equalBytes(a: unknown, b: unknown): boolean | undefined {
  if (!(a instanceof Uint8Array && b instanceof Uint8Array) || a.constructor !== b.constructor) return undefined;
  return Buffer.compare(a, b) === 0;
}

// Vitest evaluates setup files again for each test file, and would ask each copy about each value.
const worker = globalThis as { quorateHasEquality?: true };
if (!worker.quorateHasEquality) expect.addEqualityTesters([equalReceipts, equalBytes]);
worker.quorateHasEquality = true;
