import fc from 'fast-check';
import { expect, it } from 'vitest';
import { omitVersions } from '../../../../test/support/causality.ts';
import {
  address,
  container,
  dots,
  encoded,
  isSound,
  SOME_KEY,
  withTrailingByte,
} from '../../../../test/support/message-forms.ts';
import { ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { encodeContainer } from '../../../core/causality/container.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { omittedDot } from '../../../core/causality/partial-container.ts';
import type { KeyAddress } from './key-address.ts';
import {
  READ_MODES,
  readReadReply,
  readReadRequest,
  writeDotsOnlyReply,
  writeReadReply,
  writeReadRequest,
} from './read.ts';

isSound('a read request', {
  value: fc
    .record({ address, mode: fc.constantFrom(...READ_MODES) })
    .map(({ address, ...flags }) => ({ ...address, ...flags })),
  write: (out, request) => writeReadRequest(out, request, request.mode),
  read: readReadRequest,
});

isSound('a read answer', {
  value: fc
    .record({
      ...{ clock: dots.map(dotSetOf), deletions: dots.map(dotSetOf) },
      ...{ stored: fc.option(container, { nil: undefined }), isDotsOnly: fc.boolean() },
    })
    .map(({ clock: causalClock, deletions, stored, isDotsOnly }) => ({
      ...{ causalClock, deletions },
      stored: isDotsOnly && stored !== undefined ? omitVersions(stored, () => true) : stored,
    })),
  write: (out, { stored, ...metadata }) => {
    if (stored !== undefined && omittedDot(stored) !== undefined) writeDotsOnlyReply(out, metadata, stored);
    else writeReadReply(out, metadata, stored && Uint8Array.from(encodeContainer(stored)));
  },
  read: readReadReply,
});

const request = encoded({ write: (out, key: KeyAddress) => writeReadRequest(out, key, 'values') }, SOME_KEY);

it('rejects bytes after a request', () => {
  expect(() => readReadRequest(withTrailingByte(request))).toThrow(DecodeError);
});

it('rejects flags that this release does not know', () => {
  expect(() => readReadRequest(new ByteReader(request.with(-1, 4)))).toThrow(DecodeError);
  expect(() => readReadReply(new ByteReader(Uint8Array.of(2, 0)))).toThrow(DecodeError);
  expect(() => readReadReply(new ByteReader(Uint8Array.of(4, 0, 0)))).toThrow(DecodeError);
});

it('rejects a key that names no bucket', () => {
  const out = new ByteWriter().varint(1).varint(1).string('no bucket');
  expect(() => readReadRequest(new ByteReader(out.copy()))).toThrow(DecodeError);
});
