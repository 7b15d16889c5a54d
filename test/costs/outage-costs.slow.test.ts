/** The short form of `npm run costs:outage`. */

import { describe, expect, it } from 'vitest';
import { countOutageCosts, OUTAGE_KINDS } from './outage-costs.ts';

const REQUESTS = 10_000;
const KINDS = ['PUT, hot keys', 'increment in a map, hot keys', 'PUT, expiring keys', 'linearizable GET, missing keys'];

describe.each([3, 5])('with one of %i nodes down', (nodes) => {
  const kinds = Object.entries(OUTAGE_KINDS).filter(([name]) => KINDS.includes(name));

  it.each(kinds)('%s: costs stay flat, and near those of a healthy cluster', async (name, send) => {
    const { healthy, early, late } = await countOutageCosts(nodes, send, REQUESTS);
    const isExpiring = name.includes('expiring');
    for (const unit of ['loggedBytes', 'sentBytes'] as const) {
      // Expiring keys cost less early in an outage than before it, and later about as much again.
      const usual = isExpiring ? Math.max(early[unit], healthy[unit]) : early[unit];
      expect(late[unit], unit).toBeLessThanOrEqual(1.2 * usual);
      expect(late[unit], unit).toBeLessThanOrEqual(3 * healthy[unit]);
    }
    // Each new key gets a hint.
    if (!isExpiring) expect(late.recordsMax).toBeLessThanOrEqual(1.2 * early.recordsMax);
  });
});
