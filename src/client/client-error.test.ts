import { expect, it } from 'vitest';
import { ClientError } from './client-error.ts';

const IMPOSSIBLE = { code: 'quorum-impossible', title: 'Quorum impossible', detail: 'too few owners are reachable' };

it('the message names the nodes that have failed or are silent, and the command that says more', () => {
  const failed = [{ node: 'n2', reason: 'down' }];
  expect(new ClientError({ ...IMPOSSIBLE, failed, pending: ['n3'], outcome: 'not_applied' }).message).toBe(
    'Quorum impossible: too few owners are reachable (quorum-impossible), outcome not_applied. ' +
      'n2: down; n3: no response yet. Check the nodes with `quorate status`',
  );
});

it('the message of a missed quorum names that command even if the response names no node', () => {
  expect(new ClientError(IMPOSSIBLE).message).toMatch(/\(quorum-impossible\)\. Check the nodes with `quorate status`$/);
});

it('the message of another error has no such advice', () => {
  expect(new ClientError({ code: 'bad-key', title: 'Bad key', detail: 'empty' }).message).toBe(
    'Bad key: empty (bad-key)',
  );
});
