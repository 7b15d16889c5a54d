import { expect, it } from 'vitest';
import { BAD_PORTS } from './config-checks.ts';

/** Whether this Node's fetch refuses the port. It does so before it looks up the name, which does not exist. */
async function isRejected(port: number): Promise<boolean> {
  const error: unknown = await fetch(`http://no-such-host.invalid:${port}/`).catch((reason: unknown) => reason);
  return error instanceof Error && error.cause instanceof Error && error.cause.message === 'bad port';
}

it('has only ports that fetch refuses', async () => {
  const rejected = await Promise.all([...BAD_PORTS].map(isRejected));
  expect([...BAD_PORTS].filter((_port, i) => !rejected[i])).toEqual([]);
});
