/** Sequential numbers from one linearizable counter, while nodes are killed and paused. */
import { expect, it } from 'vitest';
import { callAmongFaults, type NumberedCall, startWithBucket } from '../support/calls-among-faults.ts';

const NUMBERS = 10_000;

const draw: NumberedCall<number> = (client, index) =>
  client.counter('tickets', 'next').increment(1, { idempotencyKey: `ticket ${index}` });

it('64 clients get each number from 1 to 10,000 exactly once', { timeout: 600_000 }, async () => {
  const { cluster, client } = await startWithBucket('tickets');
  const numbers = await callAmongFaults(cluster, NUMBERS, draw);
  expect(numbers.toSorted((a, b) => a - b)).toEqual(Array.from({ length: NUMBERS }, (_, i) => i + 1));
  for (let index = 0; index < NUMBERS; index += 150) expect(await draw(client, index)).toBe(numbers[index]);
});
