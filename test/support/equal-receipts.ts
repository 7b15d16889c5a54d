import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { EncodedReceipt } from '../../src/core/versions/receipt.ts';

/** Receipts are equal if their fields are, whichever bytes they are views of. */
expect.addEqualityTesters([
  (a, b) =>
    a instanceof EncodedReceipt && b instanceof EncodedReceipt ? isDeepStrictEqual(a.decode(), b.decode()) : undefined,
]);
