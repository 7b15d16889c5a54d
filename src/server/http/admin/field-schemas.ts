/** Schemas of fields that the bodies of several routes have. */
import { z } from 'zod';
import { LEVEL_NAMES, LEVEL_WORDS, levelWord } from '../../../core/quorum/quorum-spec.ts';

export const NAME = z
  .string({ error: 'expected a name' })
  .regex(/^[A-Za-z0-9._-]{1,64}$/, { error: 'expected 1 to 64 letters, digits, `.`, `_` or `-`' });

export function wholeNumber(max: number, min = 1) {
  const error = `expected a whole number ${min}..${max}`;
  return z.int({ error }).min(min, { error }).max(max, { error });
}

export function quorumLevel(n: number) {
  const error = `expected 1..${n}, ${LEVEL_NAMES}`;
  const word = z.preprocess(levelWord, z.enum(LEVEL_WORDS));
  return z.union([z.int({ error }).min(1, { error }).max(n, { error }), word], { error });
}
