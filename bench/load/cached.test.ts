import { expect, it } from 'vitest';
import type { Operation } from '../stores/store.ts';
import { cached } from './cached.ts';

it('lets writes expire, and counts a read without a value as a miss and not as a failure', async () => {
  const failures = [undefined, '404', 'not-found', '503'];
  const hits = { reads: 0, found: 0 };
  const written: Operation[] = [];
  const answer = async (operation: Operation) => {
    if (operation.kind !== 'read') written.push(operation);
    return failures[Number(operation.key)];
  };
  const operate = cached(2, hits);
  const run = (kind: 'read' | 'update') =>
    Promise.all([0, 1, 2, 3].map((number) => operate({ kind, number, key: `${number}` }, { run: answer })));
  expect(await run('read')).toEqual([undefined, undefined, undefined, '503']);
  expect(await run('update')).toEqual(failures);
  expect(written[0]).toMatchObject({ kind: 'update', key: '0', ttlS: 2 });
  expect(hits).toEqual({ reads: 3, found: 1 });
});
