import { afterEach, describe, expect, it } from 'vitest';
import { type CannedAnswer, CannedServer, FACTS, type RecordedRequest } from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';

let server: CannedServer | undefined;
afterEach(() => server?.stop());

async function clientOf(response: (request: RecordedRequest) => CannedAnswer) {
  server = await CannedServer.start(response);
  return { client: new QuorateClient([server.address]), requests: server.requests };
}

const page = (document: object): CannedAnswer => ({ status: 200, headers: FACTS, body: JSON.stringify(document) });
const targets = (requests: readonly RecordedRequest[]) => requests.map(({ target }) => target);

async function all<Item>(items: AsyncIterable<Item>): Promise<readonly Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

describe('the keys of a bucket', () => {
  it('come page by page, as they are taken', async () => {
    const { client, requests } = await clientOf(({ target }) =>
      page(
        target.includes('cursor')
          ? { keys: ['c'], cursor: null, complete: true }
          : { keys: ['a', 'b'], cursor: 'x', complete: true },
      ),
    );
    expect(await all(client.keys('users', { prefix: 'a/', end: 'é' }))).toEqual(['a', 'b', 'c']);
    const first = '/v1/kv/users?prefix=a%2F&end=%C3%A9';
    expect(targets(requests)).toEqual([first, `${first}&cursor=x`]);
    for await (const key of client.keys('users')) if (key === 'a') break;
    expect(requests).toHaveLength(3);
  });

  it('come with what is stored', async () => {
    const sibling = {
      dot: '1.2.3',
      contentType: 'text/plain',
      value: '{"a":1}',
      lastModified: '2026',
      meta: { by: 'x' },
    };
    const item = { key: 'a', context: 'abc', siblings: [sibling] };
    const { client, requests } = await clientOf(() => page({ items: [item], cursor: null, complete: true }));
    const [entry] = await all(client.entries('users'));
    expect(entry).toEqual({ ...item, siblings: [{ ...sibling, value: Buffer.from('{"a":1}') }] });
    expect(entry?.siblings[0]?.json()).toEqual({ a: 1 });
    expect(targets(requests)).toEqual(['/v1/kv/users?values=true']);
  });

  it('are an error where some are missing, unless that is allowed', async () => {
    const { client } = await clientOf(() => page({ keys: ['a'], cursor: null, complete: false }));
    await expect(all(client.keys('users'))).rejects.toMatchObject({ code: 'incomplete' });
    expect(await all(client.keys('users', { partial: true }))).toEqual(['a']);
    expect(await client.list('users')).toEqual({ keys: ['a'], entries: [], complete: false });
  });

  it('are listed with no option that is unknown', async () => {
    const { client, requests } = await clientOf(() => page({}));
    const mistyped = { prefx: 'a', timeoutMs: 5 };
    await expect(client.list('users', mistyped)).rejects.toThrow('did you mean "prefix"?');
    await expect(all(client.keys('users', mistyped))).rejects.toThrow('did you mean "prefix"?');
    // Options of a page, which would have no effect here.
    await expect(all(client.keys('users', { limit: 2 } as object))).rejects.toThrow('there is no option "limit"');
    await expect(all(client.entries('users', { cursor: 'x' } as object))).rejects.toThrow(
      'there is no option "cursor"',
    );
    expect(requests).toEqual([]);
    await expect(client.list('users')).rejects.toMatchObject({ code: 'bad-answer' });
  });
});
