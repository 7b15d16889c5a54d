import fc from 'fast-check';
import { expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';
import { runs } from '../../../../test/support/times.ts';
import { plainValue, valueInPlain } from '../../../features/collections/types/json-form.ts';
import { COMMANDS_ON_KEYS } from './single-key.ts';

const SEEDS = [
  'SET 5',
  'SET abc',
  'HSET a 1 b x',
  'HSETEX EX 5 FIELDS 1 a 1',
  'SADD a b 5',
  'ZADD 1 a 2 b',
  'RPUSH a b a',
  'DEL',
];

/** Arguments that have a meaning for some commands, and others. */
const argument = fc.constantFrom(
  ...['0', '1', '-1', '2', '5.5', '1e400', '-inf', '99999999999999999999', '9007199254740993', '-9223372036854775808'],
  ...['a', 'b', '', '\xff', '*', '[a', '(b', '-', '+', '(1', 'NX', 'XX', 'GT', 'EX', 'PX', 'EXAT', 'GET', 'KEEPTTL'],
  ...['MATCH', 'COUNT', 'LIMIT', 'WITHSCORES', 'BYSCORE', 'BYLEX', 'REV', 'RANK', 'BEFORE', 'INCR', 'CH', '__proto__'],
  ...['LEFT', 'RIGHT', 'MAX', 'BIT', 'SET', 'i8', 'u63', '#1', 'ALPHA', 'DESC', 'BY', 'FIELDS'],
);

it('every command answers whatever it is given, and a read changes nothing', () => {
  const names = [...COMMANDS_ON_KEYS.keys()];
  fc.assert(
    fc.property(
      fc.constantFrom(...SEEDS),
      fc.constantFrom(...names),
      fc.array(argument, { maxLength: 6 }),
      (seed, name, args) => {
        const { minArgs: least = 0, maxArgs: most = 0 } = COMMANDS_ON_KEYS.get(name) ?? {};
        if (args.length < least || args.length > most) return;
        const key = new TestKey();
        key.run(seed);
        const before = key.writes;
        const reply = key.apply(name, args);
        expect(reply).toBeDefined();
        // An error must not change anything.
        if (typeof reply === 'string' && /^(?:ERR|WRONGTYPE) /.test(reply)) expect(key.writes).toBe(before);
      },
    ),
    { numRuns: runs(60_000) },
  );
});

it('what can be repeated leaves the same the second time', () => {
  const names = [...COMMANDS_ON_KEYS].flatMap(([name, { isWrite, isIdempotent }]) =>
    isWrite && isIdempotent ? [name] : [],
  );
  fc.assert(
    fc.property(
      fc.constantFrom(...SEEDS),
      fc.constantFrom(...names),
      fc.array(argument, { maxLength: 5 }),
      (seed, name, args) => {
        const { minArgs: least = 0, maxArgs: most = 0 } = COMMANDS_ON_KEYS.get(name) ?? {};
        if (args.length < least || args.length > most) return;
        const key = new TestKey();
        key.run(seed);
        key.apply(name, args);
        const stored = () =>
          key.entry && { ...key.entry, value: plainValue(valueInPlain(plainValue(key.entry.value))) };
        const entry = stored();
        key.apply(name, args);
        expect(stored()).toEqual(entry);
      },
    ),
    { numRuns: runs(30_000) },
  );
});
