import { ByteWriter } from '../../src/core/bytes.ts';
import { encodeContainer } from '../../src/core/causality/container.ts';
import { actorOf, writeDot } from '../../src/core/causality/dot.ts';
import { EMPTY_DOTS } from '../../src/core/causality/dot-set.ts';
import { timestampAt } from '../../src/core/causality/timestamp.ts';
import { logIndex, memberNumber, objectKey } from '../../src/core/ids.ts';
import { encodeVersion } from '../../src/core/versions/version.ts';
import { type RepairCluster, range } from './cluster.ts';

export const PARTITIONS = 256;
const [NEW, DELETE, KINDS] = [0, 2, 3];

export type Writes = ReturnType<typeof writesTo>;

/**
 * Writes of `keys` keys in rounds. In each a third of the keys is written anew, a third is overwritten, a third is
 * deleted; the thirds take turns, so that after each round two of three keys are there.
 */
export function writesTo({ ids, staying, write }: RepairCluster, keys: number, value: Uint8Array) {
  let round = 0;
  /** What the coming round does with the key. */
  const kindOf = (i: number): number => (i + round) % KINDS;
  const numbers = range(0, keys);
  const present = (): readonly number[] => numbers.filter((i) => kindOf(i) !== NEW);
  const presentBytes = (): number => present().reduce((sum, i) => sum + storedBytes('repair', i, value), 0);
  return {
    present,
    presentBytes,
    /** Writes what the first round finds. */
    prepare: () => write(ids, 'repair', present()),
    /** Writes at the nodes that stay. Resolves to the bytes of what was changed, as it is stored. */
    async next(): Promise<number> {
      await write(staying, 'repair', numbers, (i) => kindOf(i) === DELETE);
      round++;
      // What is to be written anew now was deleted by this round.
      const deleted = numbers.filter((i) => kindOf(i) === NEW);
      return presentBytes() + deleted.reduce((sum, i) => sum + storedBytes('repair', i), 0);
    },
  };
}

/** Any will do: it takes as many bytes as another. */
const ACTOR = actorOf(memberNumber(1), logIndex(10));

/**
 * Of the key that was written as number `i`: key, dot and value with what describes it. A delete leaves a dot alone.
 */
export function storedBytes(bucket: string, i: number, value?: Uint8Array): number {
  const dot = { actor: ACTOR, counter: 1 + Math.floor(i / PARTITIONS) };
  const keyBytes = Buffer.byteLength(objectKey(bucket, `key-${i}`));
  if (value === undefined) {
    const out = new ByteWriter();
    writeDot(out, dot);
    return keyBytes + out.length;
  }
  const version = encodeVersion({
    ...{ value, contentType: '', meta: [], receipts: [], expiresMs: undefined, isTombstone: false },
    timestamp: timestampAt(Date.now()),
  });
  return keyBytes + encodeContainer({ siblings: [{ dot, version }], context: EMPTY_DOTS }).length;
}
