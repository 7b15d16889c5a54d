import fc from 'fast-check';
import { expect, it } from 'vitest';
import { container, dots, encoded, isSound, runOf } from '../../../../test/support/message-forms.ts';
import { ByteReader, DecodeError } from '../../../core/bytes.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { hintedWrites } from '../../../core/causality/hinted-writes.ts';
import { writeBlock } from '../messages/block.ts';
import { readHintReply, readHints, writeHintReply } from './hint-messages.ts';

it('rejects a hint that names no owner', () => {
  const block = encoded({ write: writeBlock }, runOf(1));
  expect(() => readHints(new ByteReader(block))).toThrow(new DecodeError('a hint without its owner'));
});

isSound('an answer about hints', {
  value: fc.option(
    fc.record({ container, dots: dots.map(dotSetOf) }).map((hint) => hintedWrites(hint.container, hint.dots)),
    { nil: undefined },
  ),
  write: writeHintReply,
  read: readHintReply,
});
