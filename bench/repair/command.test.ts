import { expect, it } from 'vitest';
import { formatReturns } from './command.ts';

it('prints the calm latency within the range of its windows', () => {
  const returns = [12.2, 12.3, 12.4].map((ms) => {
    const calm = { putP99Ms: ms, getP99Ms: ms, errors: 0, seconds: 8 };
    return { name: 'hints', calm, busy: calm } as Parameters<typeof formatReturns>[0][number];
  });
  const text = formatReturns(returns);
  const calm = Number(/^calm +([\d.]+) /m.exec(text)?.[1]);
  const [least, most] = (/PUT ([\d.]+)\D+([\d.]+), GET/.exec(text) ?? []).slice(1).map(Number);
  expect(calm).toBeGreaterThanOrEqual(least ?? Number.NaN);
  expect(calm).toBeLessThanOrEqual(most ?? Number.NaN);
});
