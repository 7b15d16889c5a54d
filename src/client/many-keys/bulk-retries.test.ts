import { expect, it } from 'vitest';
import { ClientError } from '../client-error.ts';
import { BulkRetries } from './bulk-retries.ts';

it.each(['unknown', 'not_applied'] as const)('a write stays %s when its retry is rejected', async (outcome) => {
  const errors = [
    new ClientError({ code: 'quorum-not-met', title: '', detail: '', outcome }),
    new ClientError({ code: 'forbidden', title: '', detail: '', outcome: 'not_applied' }),
  ];
  const running = new BulkRetries().run('k', () => Promise.reject(errors.shift()));
  await expect(running).rejects.toMatchObject({ code: 'forbidden', outcome });
});
