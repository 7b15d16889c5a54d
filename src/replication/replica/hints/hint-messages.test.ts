import fc from 'fast-check';
import { container, dots, isSound, replicate } from '../../../../test/support/message-forms.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { hintedWrites } from '../../../core/causality/hinted-writes.ts';
import { memberNumber } from '../../../core/ids.ts';
import type { HintRequest } from '../writes/replicated-write.ts';
import { readHintReply, readHintRequest, writeHintReply, writeHintRequest } from './hint-messages.ts';

const hint: fc.Arbitrary<HintRequest> = fc
  .record({ replicate, target: fc.integer({ min: 1, max: 9 }) })
  .map(({ replicate, target }) => ({ ...replicate, target: memberNumber(target) }));

isSound('a hint', { value: hint, write: writeHintRequest, read: readHintRequest });
isSound('an answer about hints', {
  value: fc.option(
    fc.record({ container, dots: dots.map(dotSetOf) }).map((hint) => hintedWrites(hint.container, hint.dots)),
    { nil: undefined },
  ),
  write: writeHintReply,
  read: readHintReply,
});
