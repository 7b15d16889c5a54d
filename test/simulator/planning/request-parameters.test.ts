import { existsSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { Dice } from '../world/chance.ts';
import { type Asks, drawAsks, drawManners, REQUEST_PARAMETERS } from './request-parameters.ts';

const PAGE = readFileSync('docs/http.md', 'utf8');

/** The names in the first column of the section's first table, of the rows whose second column passes. */
function namesIn(section: string, isMeant: (second: string) => boolean): readonly string[] {
  const [, text = ''] = PAGE.split(`\n## ${section}\n`);
  const [table = ''] = /(?:^\|.*\n)+/m.exec(text) ?? [];
  const rows = table
    .split('\n')
    .slice(2)
    .map((row) => row.split(' | '));
  return rows
    .filter(([, second = '']) => isMeant(second))
    .flatMap(([first = '']) => Array.from(first.matchAll(/`([^`]+)`/g), ([, name = '']) => name));
}

it('the clients of the simulator know every parameter and header that docs/http.md lets a client send', () => {
  const parameters = namesIn('Query parameters', () => true);
  const headers = namesIn('Headers', (direction) => direction !== 'out');
  expect(parameters).toContain('timeout');
  expect(headers).toContain('Idempotency-Key');
  expect(Object.keys(REQUEST_PARAMETERS).toSorted()).toEqual([...new Set([...parameters, ...headers])].toSorted());
});

it('what the simulator leaves to the HTTP server has a test there', () => {
  const files = Object.values(REQUEST_PARAMETERS).flatMap((one) => ('testedIn' in one ? [one.testedIn] : []));
  expect(files.filter((file) => !existsSync(file))).toEqual([]);
});

it('everything that a request may have is drawn now and then', () => {
  const drawn = new Set<keyof Asks>();
  for (let seed = 0; seed < 200; seed++) {
    const dice = new Dice(seed);
    const manners = drawManners(dice);
    for (const bucket of ['siblings', 'last', 'brief', 'once', 'types', 'refuse'] as const)
      for (const kind of ['get', 'put', 'delete'])
        for (const name of Object.keys(
          drawAsks({ bucket, isRead: kind === 'get', isDelete: kind === 'delete', n: 3, nodes: 5, dice, manners }),
        ))
          drawn.add(name as keyof Asks);
  }
  const all: Record<Exclude<keyof Asks, 'omitsSloppy'>, true> = {
    ...{ timeoutMs: true, level: true, owners: true, sloppy: true, ttlMs: true, variant: true, explain: true },
    ...{
      readLevel: true,
      context: true,
      condition: true,
      isDescribed: true,
      expires: true,
      again: true,
      isAgainAtOnce: true,
      againAfterMs: true,
    },
  };
  expect([...drawn].toSorted()).toEqual(Object.keys(all).toSorted());
});
