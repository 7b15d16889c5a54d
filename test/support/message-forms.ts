/** Random parts of messages about keys, and the checks that each of their encodings must pass. */

import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ByteReader, ByteWriter, DecodeError } from '../../src/core/bytes.ts';
import { type Container, dotsOf } from '../../src/core/causality/container.ts';
import { actorOf, compareDots, type Dot, sameDot } from '../../src/core/causality/dot.ts';
import { addDots, dotSetOf, union } from '../../src/core/causality/dot-set.ts';
import { epoch, logIndex, memberNumber, objectKey, partition } from '../../src/core/ids.ts';
import type { KeyAddress } from '../../src/replication/replica/messages/key-address.ts';
import type { ReplicateRequest } from '../../src/replication/replica/writes/replicated-write.ts';
import { runs } from './times.ts';

export const dot: fc.Arbitrary<Dot> = fc
  .record({
    member: fc.integer({ min: 1, max: 5 }),
    grant: fc.integer({ min: 1, max: 1e9 }),
    counter: fc.integer({ min: 1, max: 9 }),
  })
  .map(({ member, grant: incarnation, counter }) => ({
    actor: actorOf(memberNumber(member), logIndex(incarnation)),
    counter,
  }));
export const dots = fc.array(dot, { maxLength: 5 });
export const bytes = fc.uint8Array({ minLength: 1, maxLength: 20 }).map((array) => Buffer.from(array));
export const container: fc.Arbitrary<Container> = fc
  .record({ seen: dots, named: dots, version: bytes })
  .map(({ seen, named, version }) => {
    const siblings = named
      .filter((each, i) => named.findIndex((other) => sameDot(other, each)) === i)
      .sort(compareDots)
      .map((each) => ({ dot: each, version }));
    return { siblings, context: union(dotSetOf(seen), dotsOf({ siblings })) };
  });
export const text = fc.string({ unit: 'grapheme', maxLength: 8 });
export const address: fc.Arbitrary<KeyAddress> = fc
  .record({ version: fc.nat(), place: fc.nat(65_535), bucket: fc.constantFrom('b', 'some.bucket'), key: text })
  .map(({ version, place, bucket, key }) => ({
    ...{ epoch: epoch(version), partition: partition(place), key: objectKey(bucket, key) },
  }));
const flags = { isHintDelivery: fc.boolean(), writeBack: fc.boolean(), canWait: fc.boolean() };
const target = fc.option(fc.integer({ min: 1, max: 9 }).map(memberNumber), { nil: undefined });
const deltaClock = fc.option(dots.map(dotSetOf), { nil: undefined, freq: 2 });
const write: fc.Arbitrary<ReplicateRequest> = fc
  .record({ address, dots, container, target, deltaClock, ...flags })
  .map(({ address, ...rest }) => ({ ...address, ...rest }));

/** Each write is unrelated to the one before it, or has the context of that with its own dots, or continues its run. */
export const block: fc.Arbitrary<readonly ReplicateRequest[]> = fc
  .array(fc.tuple(write, fc.constantFrom('unrelated', 'context', 'run'), fc.boolean()), { minLength: 1, maxLength: 5 })
  .map((entries) => {
    const writes: ReplicateRequest[] = [];
    for (const [one, relation, namesSiblings] of entries) {
      const previous = relation === 'unrelated' ? undefined : writes.at(-1);
      const { siblings } = one.container;
      const dots = namesSiblings ? siblings.map(({ dot }) => dot) : one.dots;
      const context = previous === undefined ? one.container.context : addDots(previous.container.context, dots);
      writes.push({
        ...one,
        ...(relation === 'run' && previous),
        key: one.key,
        dots,
        container: { siblings, context },
      });
    }
    return writes;
  });

/** The first writes of one actor to one key. */
export function runOf(count: number): readonly ReplicateRequest[] {
  const actor = actorOf(memberNumber(1), logIndex(1));
  const absent = { target: undefined, deltaClock: undefined, isHintDelivery: false, writeBack: false, canWait: false };
  return Array.from({ length: count }, (_, at) => {
    const dot = { actor, counter: at + 1 };
    const container = { siblings: [{ dot, version: Buffer.from('v') }], context: [{ actor, runs: [1, at + 1] }] };
    return { ...SOME_KEY, ...absent, dots: [dot], container };
  });
}

interface Form<T> {
  readonly value: fc.Arbitrary<T>;
  readonly write: (out: ByteWriter, value: T) => void;
  readonly read: (source: ByteReader) => T;
}

export function encoded<T>({ write }: Pick<Form<T>, 'write'>, value: T): Uint8Array {
  const out = new ByteWriter();
  write(out, value);
  return out.copy();
}

/** Checks that an encoding round-trips, is strict and is canonical. */
export function isSound<T>(name: string, form: Form<T>): void {
  describe(name, () => {
    it('is read back as it was written', () => {
      fc.assert(
        fc.property(form.value, (value) => {
          expect(form.read(new ByteReader(encoded(form, value)))).toEqual(value);
        }),
      );
    });

    it('is a decode error, or means the same as it does when written again, whatever was changed on the way', () => {
      const changed = fc.record({ value: form.value, at: fc.nat(), byte: fc.nat(255), cut: fc.nat(9) });
      fc.assert(
        fc.property(changed, ({ value, at, byte, cut }) => {
          const whole = Buffer.from(encoded(form, value));
          whole[at % whole.length] = byte;
          const message = cut === 0 ? whole.subarray(0, at % whole.length) : whole;
          let read: T;
          try {
            read = form.read(new ByteReader(message));
          } catch (error) {
            expect(error).toBeInstanceOf(DecodeError);
            return;
          }
          expect(form.read(new ByteReader(encoded(form, read)))).toEqual(read);
        }),
        { numRuns: runs(2000) },
      );
    });

    it('is nothing else but a decode error when it is noise', () => {
      fc.assert(
        fc.property(fc.uint8Array({ maxLength: 60 }), (noise) => {
          try {
            form.read(new ByteReader(noise));
          } catch (error) {
            expect(error).toBeInstanceOf(DecodeError);
          }
        }),
        { numRuns: runs(2000) },
      );
    });
  });
}

export const SOME_KEY: KeyAddress = { epoch: epoch(1), partition: partition(1), key: objectKey('b', 'k') };

export const withTrailingByte = (message: Uint8Array) => new ByteReader(Uint8Array.of(...message, 0));
