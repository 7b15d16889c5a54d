import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { readForwardedWrite, writeForwardedWrite } from '../coordinator/write/store-message.ts';
import { ByteReader, ByteWriter, DecodeError } from '../core/bytes.ts';
import { type Container, dotsOf, encodeContainer } from '../core/causality/container.ts';
import { actorOf, compareDots, type Dot, sameDot } from '../core/causality/dot.ts';
import { dotSetOf, union } from '../core/causality/dot-set.ts';
import { hintedWrites } from '../core/causality/hinted-writes.ts';
import { omittedDot, omitVersions } from '../core/causality/partial-container.ts';
import { timestampAt } from '../core/causality/timestamp.ts';
import { epoch, logIndex, memberNumber, objectKey, partition } from '../core/ids.ts';
import { DELETE } from '../core/key-change.ts';
import type { Operation, Step } from '../core/kinds/crdt/operation.ts';
import type { SumState } from '../core/kinds/crdt/sum-states.ts';
import { CRDT_TYPES } from '../core/kinds/version.ts';
import { readHintReply, readHintRequest, writeHintReply, writeHintRequest } from '../replica/hints/hint-messages.ts';
import type { KeyAddress } from '../replica/messages/key-address.ts';
import { rejectLegacyWrite } from '../replica/messages/legacy-write.ts';
import {
  READ_MODES,
  readReadReply,
  readReadRequest,
  writeDotsOnlyReply,
  writeReadReply,
  writeReadRequest,
} from '../replica/messages/read.ts';
import { readReplicateRequest, writeReplicateRequest } from '../replica/messages/replicate.ts';
import type { ForwardedWrite } from '../replica/writes/client-write.ts';
import type { HintRequest, ReplicateRequest } from '../replica/writes/replicated-write.ts';

const dot: fc.Arbitrary<Dot> = fc
  .record({
    member: fc.integer({ min: 1, max: 5 }),
    grant: fc.integer({ min: 1, max: 1e9 }),
    counter: fc.integer({ min: 1, max: 9 }),
  })
  .map(({ member, grant: incarnation, counter }) => ({
    actor: actorOf(memberNumber(member), logIndex(incarnation)),
    counter,
  }));
const dots = fc.array(dot, { maxLength: 5 });
const bytes = fc.uint8Array({ minLength: 1, maxLength: 20 }).map((array) => Buffer.from(array));
const container: fc.Arbitrary<Container> = fc
  .record({ seen: dots, named: dots, version: bytes })
  .map(({ seen, named, version }) => {
    const siblings = named
      .filter((each, i) => named.findIndex((other) => sameDot(other, each)) === i)
      .sort(compareDots)
      .map((each) => ({ dot: each, version }));
    return { siblings, context: union(dotSetOf(seen), dotsOf({ siblings })) };
  });
const text = fc.string({ unit: 'grapheme', maxLength: 8 });
const address: fc.Arbitrary<KeyAddress> = fc
  .record({ version: fc.nat(), place: fc.nat(65_535), bucket: fc.constantFrom('b', 'some.bucket'), key: text })
  .map(({ version, place, bucket, key }) => ({
    ...{ epoch: epoch(version), partition: partition(place), key: objectKey(bucket, key) },
  }));
const replicate: fc.Arbitrary<ReplicateRequest> = fc
  .record({ address, dots, container, isHintDelivery: fc.boolean(), writeBack: fc.boolean() })
  .map(({ address, ...rest }) => ({ ...address, ...rest }));
const hint: fc.Arbitrary<HintRequest> = fc
  .record({ replicate, target: fc.integer({ min: 1, max: 9 }) })
  .map(({ replicate, target }) => ({ ...replicate, target: memberNumber(target) }));
const anyTimestamp = fc.nat().map((ms) => timestampAt(ms));
const sumState: fc.Arbitrary<SumState> = fc
  .record({ field: fc.nat(), dot, more: fc.nat(), total: fc.maxSafeInteger() })
  .map(({ field, dot: { actor, counter }, more, total }) => ({
    ...{ field, actor, since: counter, upTo: counter + more },
    total: total === 0 ? 0 : total,
  }));
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: fc.constant('increment' as const), field: text, by: fc.integer() }),
  fc.record({ kind: fc.constant('add' as const), field: text, member: text }),
  fc.record({ kind: fc.constant('remove' as const), field: text, member: fc.option(text, { nil: undefined }) }),
  fc.record({ kind: fc.constant('assign' as const), field: text, json: text }),
);
const operation: fc.Arbitrary<Operation> = fc.record({
  type: fc.constantFrom(...CRDT_TYPES),
  steps: fc.array(step, { maxLength: 3 }),
});
const forwarded: fc.Arbitrary<ForwardedWrite> = fc
  .record({
    address,
    ...{ w: fc.nat(9), pw: fc.nat(9), sloppy: fc.boolean(), returnValue: fc.boolean() },
    context: fc.option(dots.map(dotSetOf), { nil: undefined }),
    change: fc.oneof(
      fc.constant(DELETE),
      fc.record({
        kind: fc.constant('put' as const),
        ...{ value: bytes, contentType: text, meta: fc.array(fc.tuple(text, text), { maxLength: 3 }) },
      }),
      fc.record({ kind: fc.constant('operate' as const), operation }),
    ),
    facts: fc.option(
      fc
        .record({
          receipts: fc.array(fc.record({ idempotencyKey: text, tag: fc.nat(), dot, timestamp: anyTimestamp }), {
            maxLength: 2,
          }),
          sums: fc.array(sumState, { maxLength: 3 }),
        })
        .filter(({ receipts, sums }) => receipts.length + sums.length > 0),
      { nil: undefined },
    ),
  })
  .map(({ address, facts, ...rest }) => ({ ...address, ...rest, ...facts }));

interface Form<T> {
  readonly value: fc.Arbitrary<T>;
  readonly write: (out: ByteWriter, value: T) => void;
  readonly read: (source: ByteReader) => T;
}

function encoded<T>({ write }: Form<T>, value: T): Uint8Array {
  const out = new ByteWriter();
  write(out, value);
  return out.copy();
}

/** Checks that an encoding round-trips, is strict and is canonical. */
function isSound<T>(name: string, form: Form<T>): void {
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
            if (!(error instanceof DecodeError)) expect(rejectLegacyWrite).toThrow(error as Error);
            return;
          }
          expect(form.read(new ByteReader(encoded(form, read)))).toEqual(read);
        }),
        { numRuns: 2000 },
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
        { numRuns: 2000 },
      );
    });
  });
}

isSound('a read request', {
  value: fc
    .record({ address, mode: fc.constantFrom(...READ_MODES) })
    .map(({ address, ...flags }) => ({ ...address, ...flags })),
  write: (out, request) => writeReadRequest(out, request, request.mode),
  read: readReadRequest,
});
isSound('a replicate request', { value: replicate, write: writeReplicateRequest, read: readReplicateRequest });
isSound('a hint', { value: hint, write: writeHintRequest, read: readHintRequest });
isSound('an answer about hints', {
  value: fc.option(
    fc.record({ container, dots: dots.map(dotSetOf) }).map((hint) => hintedWrites(hint.container, hint.dots)),
    { nil: undefined },
  ),
  write: writeHintReply,
  read: readHintReply,
});
isSound('a forwarded write', { value: forwarded, write: writeForwardedWrite, read: readForwardedWrite });
isSound('a read answer', {
  value: fc
    .record({
      ...{ clock: dots.map(dotSetOf), deletions: dots.map(dotSetOf) },
      ...{ stored: fc.option(container, { nil: undefined }), digest: fc.boolean() },
    })
    .map(({ clock: causalClock, deletions, stored, digest }) => ({
      ...{ causalClock, deletions },
      stored: digest && stored !== undefined ? omitVersions(stored, () => true) : stored,
    })),
  write: (out, { stored, ...metadata }) => {
    if (stored !== undefined && omittedDot(stored) !== undefined) writeDotsOnlyReply(out, metadata, stored);
    else writeReadReply(out, metadata, stored && Uint8Array.from(encodeContainer(stored)));
  },
  read: readReadReply,
});

describe('what is not ours', () => {
  const base = { epoch: epoch(1), partition: partition(1), key: objectKey('b', 'k') };
  const write = { ...base, w: 1, pw: 0, sloppy: true, returnValue: false, context: undefined, change: DELETE };
  const withByte = (message: Uint8Array, byte: number) => new ByteReader(Uint8Array.of(...message, byte));
  const form = <T>(write: (out: ByteWriter, value: T) => void, value: T) =>
    encoded({ write, value: fc.constant(value), read: () => value }, value);

  it('is refused when something follows the message', () => {
    expect(() =>
      readReadRequest(
        withByte(
          form((out, address: KeyAddress) => writeReadRequest(out, address, 'values'), base),
          0,
        ),
      ),
    ).toThrow(DecodeError);
    expect(() => readForwardedWrite(withByte(form(writeForwardedWrite, write), 0))).toThrow(DecodeError);
    const request = { ...base, dots: [], container: { siblings: [], context: [] } };
    expect(() => readReplicateRequest(withByte(form(writeReplicateRequest, request), 0))).toThrow(DecodeError);
  });

  it('is refused when it has a flag that this release does not know', () => {
    const message = Buffer.from(form(writeForwardedWrite, write));
    message[message.length - 1] = 16;
    expect(() => readForwardedWrite(new ByteReader(message))).toThrow(DecodeError);
    const read = Buffer.from(form((out, address: KeyAddress) => writeReadRequest(out, address, 'dots only'), base));
    read[read.length - 1] = 4;
    expect(() => readReadRequest(new ByteReader(read))).toThrow(DecodeError);
    expect(() => readReadReply(new ByteReader(Uint8Array.of(2, 0)))).toThrow(DecodeError);
    expect(() => readReadReply(new ByteReader(Uint8Array.of(4, 0, 0)))).toThrow(DecodeError);
  });

  it('is refused when the key names no bucket', () => {
    const out = new ByteWriter().varint(1).varint(1).string('no bucket');
    expect(() => readReadRequest(new ByteReader(out.copy()))).toThrow(DecodeError);
  });
});
