/** Purchases by patches of one document, while nodes are killed and paused. */
import { expect, it } from 'vitest';
import { undefinedOn } from '../../../src/client/client-error.ts';
import { callAmongFaults, type NumberedCall, startWithBucket } from '../support/calls-among-faults.ts';

const GOLD = 10_000;
/** The gold runs out during the last fault. */
const PURCHASES = 5400;
const priceOf = (item: number): number => 1 + (item % 3);

/** Undefined if too little gold is left. Gold only shrinks, so no attempt can succeed after such a refusal. */
const buy: NumberedCall<number | undefined> = async (client, item) => {
  const operations = [
    { op: 'increment', path: '/gold', value: -priceOf(item), min: 0 },
    { op: 'add', path: '/items/-', value: item },
  ] as const;
  const bought = client.patch('players', 'ada', operations, { idempotencyKey: `item ${item}` });
  return (await undefinedOn('patch-failed', bought))?.fence;
};

it('64 clients spend exactly the 10,000 gold of one document', { timeout: 600_000 }, async () => {
  const { cluster, client } = await startWithBucket('players');
  await client.put('players', 'ada', { json: { gold: GOLD, items: [] } });
  const fences = await callAmongFaults(cluster, PURCHASES, buy);
  const bought = [...fences.keys()]
    .filter((item) => fences[item] !== undefined)
    .sort((a, b) => Number(fences[a]) - Number(fences[b]));
  expect(bought.reduce((sum, item) => sum + priceOf(item), 0)).toBe(GOLD);
  const read = await client.get('players', 'ada');
  expect(read.kind === 'value' && read.json()).toEqual({ gold: 0, items: bought });
  for (let item = 0; item < PURCHASES; item += 150) expect(await buy(client, item)).toBe(fences[item]);
});
