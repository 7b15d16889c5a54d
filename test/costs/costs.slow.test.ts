/** `npm run costs -- 3 9` prints the current figures. Lower a limit whenever its figure has fallen. */

import { beforeAll, describe, expect, it } from 'vitest';
import { countBulkReads } from './bulk-reads.ts';
import { type Costs, countCalls, countCosts } from './count-costs.ts';

type ByNodes<Limit> = Readonly<Record<3 | 9, Readonly<Record<string, Limit>>>>;
type RequestLimit = readonly [messages: number, frames: number, bytes: number, flushes: number];

/** A first linearizable PUT may need one more flush at each node, if the node's reserved timestamps have run out. */
const REQUEST_LIMITS: ByNodes<{ readonly alone: RequestLimit; readonly burst: RequestLimit }> = {
  3: {
    'GET, owner': { alone: [2, 2, 189, 0], burst: [2, 2, 190, 0] },
    'PUT, owner': { alone: [6, 6, 454, 3], burst: [6, 0.29, 375, 0.1] },
    'keyed PUT, owner': { alone: [6, 6, 526, 3], burst: [6, 0.29, 443, 0.1] },
    'PUT with context, owner': { alone: [4, 4, 438, 3], burst: [4, 0.19, 378, 0.1] },
    'lww PUT, owner': { alone: [4, 4, 380, 3], burst: [4, 0.19, 326, 0.1] },
    'batch item, owner': { alone: [6, 6, 467, 3], burst: [6, 0.29, 384, 0.1] },
    'linearizable GET, owner': { alone: [2, 2, 67, 0], burst: [2, 0.1, 38, 0] },
    'linearizable PUT, owner': { alone: [5.3, 5.33, 679, 3], burst: [5.3, 4.19, 664, 0.14] },
    'linearizable first PUT, owner': { alone: [7.3, 7.33, 694, 3.4], burst: [7.3, 5.62, 668, 0.19] },
  },
  9: {
    'GET, owner': { alone: [2, 2, 190, 0], burst: [2, 2, 192, 0] },
    'PUT, owner': { alone: [6, 6, 464, 3], burst: [6, 1.68, 406, 0.1] },
    'keyed PUT, owner': { alone: [6, 6, 540, 3], burst: [6, 1.66, 475, 0.1] },
    'PUT with context, owner': { alone: [4, 4, 443, 3], burst: [4, 0.57, 391, 0.1] },
    'lww PUT, owner': { alone: [4, 4, 386, 3], burst: [4, 0.57, 338, 0.1] },
    'batch item, owner': { alone: [6, 6, 477, 3], burst: [6, 1.62, 412, 0.1] },
    'linearizable GET, owner': { alone: [2, 2, 67, 0], burst: [2, 0.37, 43, 0] },
    'linearizable PUT, owner': { alone: [5.3, 5.33, 675, 3], burst: [5.3, 4.51, 668, 0.14] },
    'linearizable first PUT, owner': { alone: [7.3, 7.33, 694, 3.4], burst: [7.3, 6.25, 678, 0.19] },
    'GET, any node': { alone: [3.3, 3.33, 371, 0], burst: [3.3, 3.33, 371, 0] },
    'PUT, any node': { alone: [8.7, 8.67, 840, 3], burst: [8.7, 5.49, 794, 0.14] },
    'keyed PUT, any node': { alone: [11.3, 11.33, 1035, 3], burst: [11.3, 6.28, 961, 0.19] },
    'PUT with context, any node': { alone: [5.3, 5.33, 669, 3], burst: [5.3, 4.51, 657, 0.14] },
    'lww PUT, any node': { alone: [5.3, 5.33, 527, 3], burst: [5.3, 4.48, 514, 0.14] },
    'batch item, any node': { alone: [8.7, 8.67, 846, 3], burst: [8.7, 2.62, 755, 0.14] },
    'linearizable GET, any node': { alone: [3.3, 3.33, 234, 0], burst: [3.3, 3.03, 229, 0] },
    'linearizable PUT, any node': { alone: [5.8, 5.78, 745, 3], burst: [5.8, 5.63, 742, 0.14] },
    'linearizable first PUT, any node': { alone: [7.8, 7.78, 759, 3.4], burst: [7.8, 7.66, 757, 0.19] },
  },
};

/** In a second. Anti-entropy (`unchanged`) runs at random intervals, so its limits are a quarter above its figures. */
const IDLE_LIMITS: ByNodes<readonly [frames: number, bytes: number]> = {
  3: { heartbeat: [6.6, 275], raft: [4.4, 348], unchanged: [1.7, 27] },
  9: { heartbeat: [26.4, 1099], raft: [5.9, 464], unchanged: [5.3, 87] },
};

/** With three nodes, a feed's snapshots send no message, so only its steps would show a cost for each partition. */
const BULK_LIMITS: ByNodes<readonly [messages: number, steps: number]> = {
  3: { 'feed of 10 keys until loaded': [2, 1], 'SCAN of 2,000 keys, COUNT 1000': [16, 2] },
  9: { 'feed of 10 keys until loaded': [26, 3], 'SCAN of 2,000 keys, COUNT 1000': [82, 2] },
};

/** The lookups of a new key are mostly those of its bucket's counts: one in each partition after a checkpoint. */
const CALL_LIMITS: Readonly<Record<string, readonly [lookups: number, checksums: number, clockReads: number]>> = {
  'PUT, new key': [1.2, 7.1, 7.3],
  'PUT, stored key': [0, 12, 16.2],
  'batch item, new key': [1.2, 7.2, 5.3],
  'batch item, stored key': [0, 12, 13.2],
};

/** Limits are rounded, ids vary in length, and one more heartbeat may fall into the idle period. */
const TOLERANCE = 1.04;

function expectWithin(what: string, figures: Readonly<Record<string, number>>, limits: readonly number[] = []): void {
  for (const [i, [unit, figure]] of Object.entries(figures).entries())
    expect.soft(figure, `${what}: ${unit}`).toBeLessThanOrEqual((limits[i] ?? 0) * TOLERANCE);
}

it('no write takes more lookups, checksums or reads of the clock than its limit', async () => {
  const calls = await countCalls();
  expect([...calls.keys()]).toEqual(Object.keys(CALL_LIMITS));
  for (const [name, figures] of calls) expectWithin(name, { ...figures }, CALL_LIMITS[name]);
});

it.each([3, 9] as const)('no read of a whole bucket costs more than its limit, with %i nodes', async (nodes) => {
  const reads = await countBulkReads(nodes);
  expect([...reads.keys()]).toEqual(Object.keys(BULK_LIMITS[nodes]));
  for (const [name, cost] of reads) expectWithin(name, { ...cost }, BULK_LIMITS[nodes][name]);
});

describe.each([3, 9] as const)('with %i nodes', (nodes) => {
  let costs: Costs;
  beforeAll(async () => {
    costs = await countCosts(nodes);
  });

  it.each(['alone', 'burst'] as const)('no request costs more than its limit (%s)', (load) => {
    expect([...costs.requests.keys()]).toEqual(Object.keys(REQUEST_LIMITS[nodes]));
    for (const [name, cost] of costs.requests) {
      const { messages, frames, bytes, flushes } = cost[load];
      expectWithin(name, { messages, frames, bytes, flushes }, REQUEST_LIMITS[nodes][name]?.[load]);
    }
  });

  it('an idle node sends no more than its limits', () => {
    expect(new Set(costs.idle.keys())).toEqual(new Set(Object.keys(IDLE_LIMITS[nodes])));
    for (const [method, { frames, bytes }] of costs.idle)
      expectWithin(method, { frames, bytes }, IDLE_LIMITS[nodes][method]);
  });

  it('the two copies of a write and their acknowledgements are counted, batched or not', () => {
    expect(costs.requests.get('PUT with context, owner')).toMatchObject({
      alone: { messages: 4, frames: 4, flushes: 3 },
      burst: { messages: 4 },
    });
  });
});
