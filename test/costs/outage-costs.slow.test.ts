/** The short form of `npm run costs:outage`. */

import { describe, expect, it } from 'vitest';
import { countOutageCosts, OUTAGE_KINDS } from './outage-costs.ts';

const REQUESTS = 10_000;
const KINDS = ['PUT, hot keys', 'increment in a map, hot keys', 'PUT, expiring keys', 'linearizable GET, missing keys'];

describe.each([3, 5])('with one of %i nodes down', (nodes) => {
  const kinds = Object.entries(OUTAGE_KINDS).filter(([name]) => KINDS.includes(name));

  it.each(kinds)('%s: costs stay flat, and near those of a healthy cluster', async (name, send) => {
    const { healthy, early, late } = await countOutageCosts(nodes, send, REQUESTS);
    for (const unit of ['loggedBytes', 'sentBytes'] as const) {
      expect(late[unit], unit).toBeLessThanOrEqual(1.2 * early[unit]);
      expect(late[unit], unit).toBeLessThanOrEqual(3 * healthy[unit]);
    }
    // Each new key gets a hint.
    if (!name.includes('expiring')) expect(late.recordsMax).toBeLessThanOrEqual(1.2 * early.recordsMax);
  });
});
