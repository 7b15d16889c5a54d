import { describe, expect, it, onTestFinished } from 'vitest';
import { CannedServer, problem } from '../../../test/support/canned-server.ts';
import { checkItems, sentItem } from '../many-keys/batch.ts';
import { QuorateClient } from '../quorate-client.ts';

describe('keepTtl', () => {
  it('is sent with an increment only if it is true', async () => {
    const node = await CannedServer.start(() => problem(412, 'precondition-failed', 'Failed', 'too many'));
    onTestFinished(() => node.stop());
    const counter = new QuorateClient([node.address]).counter('b', 'k');
    for (const keepTtl of [true, false]) await expect(counter.increment(1, { keepTtl })).rejects.toThrow('too many');
    const queries = node.requests.map(({ target }) => target.split('?')[1]);
    expect(queries).toEqual(['keepttl=true&returnvalue=true', 'returnvalue=true']);
  });

  it('is sent with an item only if it is true', () => {
    const item = { op: 'update', key: 'k', type: 'counter', operation: { increment: 1 } } as const;
    checkItems([{ ...item, keepTtl: true }]);
    expect(sentItem('b', { ...item, keepTtl: true })).toEqual({ ...item, keepttl: true });
    expect(sentItem('b', { ...item, keepTtl: false })).toEqual(item);
  });

  it('is rejected where it would have no effect', async () => {
    const client = new QuorateClient(['127.0.0.1:1']);
    const options = { ttl: '1h', keepTtl: true };
    await expect(client.put('b', 'k', 'v', options)).rejects.toThrow('keepTtl');
    await expect(client.update('b', 'k', () => 'v', options)).rejects.toThrow('keepTtl');
    await expect(client.batch('b', [], options)).rejects.toThrow('keepTtl');
    expect(() => checkItems([{ op: 'put', key: 'k', value: 'v', ...options }])).toThrow('keepTtl');
    await expect(client.counter('b', 'k').increment(1, { keepTtl: 'yes' } as object)).rejects.toThrow('true or false');
  });
});
