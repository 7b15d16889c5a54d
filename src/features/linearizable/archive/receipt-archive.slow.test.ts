import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ballot } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, timestampAt } from '../../../core/causality/timestamp.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import { objectKey } from '../../../core/ids.ts';
import { GENERATED_PREFIX } from '../../../core/versions/receipt.ts';
import { loadHashes } from '../../../platform/system/hash.ts';
import { receiptOf } from '../paxos/linearizable-write.ts';
import { Origins } from '../paxos/origins.ts';
import { nextChunk, type ReceiptChunk } from '../paxos/receipt-chunk.ts';
import { VersionChain } from '../paxos/version-chain.ts';
import { ReceiptArchive } from './receipt-archive.ts';

const KEY = objectKey('b', 'k');
const { checksum32 } = await loadHashes();

/** One owner of a key, which may miss versions. */
function anOwner(hash: typeof checksum32, hashesMax?: number) {
  const stored = new Map<string, ReceiptChunk>();
  const chunks = {
    get: (_: unknown, id: object) => stored.get(JSON.stringify(id)),
    put: (_: unknown, chunk: ReceiptChunk) => stored.set(JSON.stringify(chunk.id), chunk).size > 0,
  };
  const owner = { nowMs: 1000, current: undefined as Sibling | undefined };
  const deps = { chunks, peerClocks: { nowMs: () => owner.nowMs }, checksum32: hash, onIncomplete() {} };
  const archive = new ReceiptArchive(deps, hashesMax);
  return Object.assign(owner, {
    round(names: readonly string[], isMissed = false): void {
      const { current, nowMs } = owner;
      const by = ballot(timestampAt(nowMs));
      const first = { actor: by.actor, counter: (current?.dot.counter ?? 0) + 1 };
      const origins = Origins.of(current, NO_TIMESTAMP);
      const chain = new VersionChain(current, by, first, nowMs, origins, nextChunk(current, first, nowMs));
      for (const idempotencyKey of names)
        chain.write(
          { change: { kind: 'delete' }, condition: undefined, ttlMs: undefined, idempotencyKey, tag: 1 },
          undefined,
        );
      owner.current = chain.toProposal();
      if (!isMissed) archive.onStored(KEY, owner.current, undefined);
    },
    lookUp(idempotencyKey: string): string {
      const found = receiptOf(owner.current, { idempotencyKey }) ?? archive.lookUp(KEY, owner.current, idempotencyKey);
      return typeof found === 'string' ? found : found.idempotencyKey;
    },
  });
}

it('never calls a write of the last ten minutes absent, and finds each unless it has missed a version', () => {
  const round = fc.record({
    areKeyed: fc.array(fc.boolean(), { minLength: 1, maxLength: 12 }),
    afterMs: fc.constantFrom(1, 1, 1000, 60_000),
    isMissed: fc.boolean(),
  });
  const rounds = fc.array(round, { minLength: 10, maxLength: 60 });
  fc.assert(
    fc.property(rounds, fc.boolean(), fc.boolean(), (all, misses, collides) => {
      const owner = anOwner(collides ? () => 7 : checksum32);
      const written = new Map<string, number>();
      for (const [at, { areKeyed, afterMs, isMissed }] of all.entries()) {
        owner.nowMs += afterMs;
        const names = areKeyed.map((isKeyed, i) => `${isKeyed ? '' : GENERATED_PREFIX}${at}.${i}`);
        for (const name of names.filter((_, i) => areKeyed[i])) written.set(name, owner.nowMs);
        owner.round(names, misses && isMissed);
      }
      const doubt = misses ? ['unknown'] : [];
      for (const [name, atMs] of written)
        if (atMs + RECEIPTS_MS > owner.nowMs) expect([name, ...doubt]).toContain(owner.lookUp(name));
      expect(['absent', ...doubt]).toContain(owner.lookUp('never'));
    }),
  );
});

it('indexes a key whose receipts fill many segments, while the oldest expire', () => {
  const owner = anOwner(checksum32);
  for (let i = 0; i < 9000; i++) {
    owner.nowMs += 100;
    owner.round([`w${i}`]);
  }
  const found = [0, 2900, 3001, 5000, 8000, 8985].map((i) => owner.lookUp(`w${i}`));
  expect(found).toEqual(['absent', 'absent', 'w3001', 'w5000', 'w8000', 'w8985']);
});

it('answers from disk if its memory cannot keep the index, and otherwise says that it does not know', () => {
  const owner = anOwner(checksum32, 500);
  for (let i = 0; i < 520; i++) owner.round(Array.from({ length: 8 }, (_, at) => `w${8 * i + at}`));
  expect(['w4100', 'w0', 'never'].map(owner.lookUp)).toEqual(['w4100', 'unknown', 'unknown']);
});
