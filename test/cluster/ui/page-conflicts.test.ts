/** Neither the user nor a second client loses a change to the other. */
import { describe, expect, it } from 'vitest';
import { hasBrowser } from '../../support/browser.ts';
import { headerOf } from '../support/http-request.ts';
import {
  button,
  expiryOf,
  get,
  network,
  open,
  page,
  raceNextWrite,
  redis,
  save,
  soon,
  store,
  stored,
  useKeysView,
  value,
} from './keys-view.ts';

const ALL_FIELDS = 'All fields, the newest of each';
const LISTS = 'Both lists joined';

describe.skipIf(!hasBrowser)('the Keys view beside another client', () => {
  useKeysView();

  const edit = async (key: string, text: string, bucket?: string): Promise<void> => {
    await open(key, bucket);
    await button('Edit').click();
    await value().fill(text);
  };
  const merge = async (offer: string): Promise<void> => {
    await button('Save').click();
    await button(offer).click();
    await save('Replace them');
  };
  const side = (title: string) => page.getByRole('article').filter({ hasText: title });

  describe('merges from the value that the edit began with', () => {
    it.each([
      [
        'fields',
        '{"a":1,"b":1,"c":1,"d":1}',
        '{"a":2,"b":1,"c":1}',
        '{"a":1,"b":2,"d":1}',
        ALL_FIELDS,
        '{"a":2,"b":2}',
      ],
      ['lines', 'a\nb\nc\n', 'a!\nb\nc\n', 'a\nb\n', LISTS, 'a!\nb\n'],
    ])('%s', async (key, base, mine, theirs, offer, merged) => {
      await store('PUT', `kv/b/${key}`, base, 'text/plain');
      await edit(key, mine);
      await store('PUT', `kv/b/${key}`, theirs, 'text/plain');
      await merge(offer);
      expect(await stored(key)).toBe(merged);
    });

    it.each([
      ['RPUSH list a b', '["a","b","b"]', 'LPOP list', LISTS, 'LRANGE list 0 -1', 'b b'],
      ['SADD set a b', '["a","b","c"]', 'SREM set a', LISTS, 'SMEMBERS set', 'b c'],
      ['HSET hash a 1 b 1', '{"a":"2","b":"1"}', 'HINCRBY hash b 5', ALL_FIELDS, 'HGETALL hash', 'a 2 b 6'],
      ['ZADD zset 1 a 1 b', '{"a":2,"b":1}', 'ZINCRBY zset 5 b', ALL_FIELDS, 'ZRANGE zset 0 -1 WITHSCORES', 'a 2 b 6'],
      ['SET string a,b', 'b', 'APPEND string ,c', LISTS, 'GET string', 'b,c'],
    ])('after %s', async (first, mine, theirs, offer, read, merged) => {
      await redis(first);
      await edit(first.split(' ')[1] ?? '', mine, 'redis');
      await redis(theirs);
      await merge(offer);
      expect((await redis(read)).join(' ')).toBe(merged);
    });

    it('at a second conflict, and names a field that both have changed', async () => {
      await store('PUT', 'kv/b/again', '{"a":1,"b":1,"c":1}');
      await edit('again', '{"a":2,"b":1,"c":1}');
      await store('PUT', 'kv/b/again', '{"a":1,"b":2,"c":1}');
      await button('Save').click();
      await button(ALL_FIELDS).click();
      await store('PUT', 'kv/b/again', '{"a":3,"b":1,"c":3}');
      await button('Replace them').click();
      await page.getByText('Check these in the result: a.').waitFor();
      await button(ALL_FIELDS).click();
      await save('Replace them');
      expect(await stored('again')).toBe('{"a":2,"b":1,"c":3}');
    });

    it('if the other write has become a sibling', async () => {
      await store('PUT', 'kv/b/raced', '{"a":1,"b":1}');
      await edit('raced', '{"a":2,"b":1}');
      await raceNextWrite(() => store('PUT', 'kv/b/raced', '{"a":1,"b":2}'));
      await merge(ALL_FIELDS);
      expect(await stored('raced')).toBe('{"a":2,"b":2}');
    });
  });

  it('takes no field for removed that a concurrent client has never seen', async () => {
    const context = { 'Causal-Context': headerOf(await get('kv/b/unseen'), 'causal-context') };
    await store('PUT', 'kv/b/unseen', '{"a":1}');
    await edit('unseen', '{"a":1,"b":1}');
    await store('PUT', 'kv/b/unseen', '{"c":1}', 'application/json', context);
    await merge(ALL_FIELDS);
    expect(JSON.parse(await stored('unseen'))).toEqual({ a: 1, b: 1, c: 1 });
  });

  it.each([
    [
      'fields',
      '{"a":1}',
      '{"a":1,"x":1}',
      '{"a":1,"x":1,"y":1}',
      '{"a":1,"z":1}',
      ALL_FIELDS,
      '{"a":1,"x":1,"y":1,"z":1}',
    ],
    ['items', 'a,b', 'a,b,x', 'a,b,x,y', 'a,b,z', LISTS, 'a,b,x,y,z'],
  ])(
    'keeps saved %s that the writer of a sibling has not seen',
    async (name, first, second, third, theirs, offer, merged) => {
      const key = `slow-${name}`;
      await store('PUT', `kv/b/${key}`, first, 'text/plain');
      const context = { 'Causal-Context': headerOf(await get(`kv/b/${key}`), 'causal-context') };
      for (const text of [second, third]) await edit(key, text).then(() => save());
      await store('PUT', `kv/b/${key}`, theirs, 'text/plain', context);
      await button(offer).click();
      await page.getByText('Check these in the result').waitFor();
      await save('Replace them');
      expect(await stored(key)).toBe(merged);
    },
  );

  it.each(['There now', 'Yours'])('keeps a typed expiry when “%s” is taken', async (title) => {
    const key = `ttl-${title.length}`;
    await store('PUT', `kv/b/${key}`, '1');
    await edit(key, '2');
    await page.getByLabel('Expires after').fill('1h');
    await store('PUT', `kv/b/${key}`, '3');
    await button('Save').click();
    await side(title).waitFor();
    await page.getByLabel('Expires after').fill('2h');
    await side(title).getByText('Take this').click();
    expect(await page.getByLabel('Expires after').inputValue()).toBe('2h');
    await save('Replace them');
    expect(await expiryOf(key)).toBeDefined();
  });

  it('shows metadata that differs, and keeps what the other client has set', async () => {
    const put = (by: string, type: string) =>
      store('PUT', 'kv/b/meta', '1', type, { 'Quorate-Meta-By': by, 'Quorate-Meta-Same': 'x' });
    await put('ann', 'text/plain');
    await edit('meta', '2');
    await put('bob', 'text/csv');
    await button('Save').click();
    await side('Yours').waitFor();
    expect(await side('There now').locator('mark').allInnerTexts()).toEqual(['text/csv', 'by: bob', '1']);
    expect(await side('Yours').locator('mark').allInnerTexts()).toEqual(['text/plain', 'by: ann', '2']);
    await save('Replace them');
    expect([await stored('meta'), headerOf(await get('kv/b/meta'), 'quorate-meta-by')]).toEqual(['2', 'bob']);
  });

  it('keeps a file that was put aside in a conflict, through a reload', async () => {
    const file = (byte: number) => ({ name: 'f', mimeType: 'image/png', buffer: Buffer.of(0xff, byte) });
    await store('PUT', 'kv/b/bytes', 'old', 'text/plain');
    await edit('bytes', 'mine');
    await store('PUT', 'kv/b/bytes', 'theirs', 'text/plain');
    await button('Save').click();
    await side('Yours').waitFor();
    await page.getByLabel('From a file').setInputFiles(file(1));
    await page.getByText('of binary data').waitFor();
    await side('There now').getByText('Take this').click();
    await page.reload();
    await button('What you had written').click();
    await save('Replace them');
    expect((await get('kv/b/bytes')).body).toEqual(file(1).buffer);
  });

  describe('stores what is added after the last member was removed', () => {
    it.each([
      ['set', 'set', '{"add":["a"]}', '["b","c"]'],
      ['only-field', 'map', '{"update":{"s":{"add":["a"]}}}', '{"s":["b","c"]}'],
      ['one-field', 'map', '{"update":{"s":{"add":["a"]},"t":1}}', '{"s":["b","c"],"t":1}'],
    ])('in the key %s', async (key, type, first, result) => {
      await store('POST', `types/${type}/b/${key}?ttl=1h`, first);
      const expiry = await expiryOf(key);
      await open(key);
      await button('Remove a').click();
      await page.getByLabel('New member').pressSequentially('b\nc');
      await network.idle();
      await page.keyboard.press('Enter');
      await network.idle();
      expect([await stored(key), await expiryOf(key)]).toEqual([result, expiry]);
    });

    it('in a map', async () => {
      await store('POST', 'types/map/b/map', '{"update":{"a":1}}');
      await open('map');
      await page.getByLabel('New field').fill('b');
      await page.getByLabel('Its value').fill('2');
      await button('Remove a').click();
      await page.getByLabel('Its value').press('Enter');
      await network.idle();
      expect(await stored('map')).toBe('{"b":2}');
    });
  });

  it('keeps an expiry that is set during an operation', async () => {
    await store('POST', 'types/counter/b/extended?ttl=1h', '{"increment":1}');
    await open('extended');
    await raceNextWrite(() => store('POST', 'types/counter/b/extended?expires=never', '{"increment":1}'));
    await button('Add').click();
    await soon(() => stored('extended')).toBe('3');
    expect(await expiryOf('extended')).toBeUndefined();
  });

  it('keeps the expiry of a counter in a bucket that would renew it', async () => {
    await store('PUT', 'buckets/renewing', '{"ttl":"1d"}');
    await store('POST', 'types/counter/renewing/n?ttl=1h', '{"increment":1}');
    const expiry = async () => headerOf(await get('kv/renewing/n'), 'quorate-expires');
    const before = await expiry();
    await open('n', 'renewing');
    await button('Add').click();
    await soon(() => stored('n', 'renewing')).toBe('2');
    expect(await expiry()).toBe(before);
  });

  describe('adds a field to a hash whose fields expire', () => {
    const AT = Date.UTC(2100, 0) / 1000;
    const addField = async (key: string, change = (text: string) => text.replace('{', '{"b":"2",')): Promise<void> => {
      await open(key, 'redis');
      await button('Edit').click();
      await value().fill(change(await value().inputValue()));
    };
    const storedUntil = async (key: string) => (await get(`kv/redis/${key}`)).headers['quorate-expires'];

    it('and the key outlives them', async () => {
      await redis('HSET lasting a 1', `HEXPIREAT lasting ${AT} FIELDS 1 a`);
      await addField('lasting');
      await save();
      expect(await redis('HEXPIRETIME lasting FIELDS 2 a b', 'TTL lasting')).toEqual([`${AT}`, '-1', '-1']);
      expect(await storedUntil('lasting')).toBeUndefined();
    });

    it('and the key keeps its own expiry, or gets a typed one', async () => {
      await redis('HSET ending a 1', `EXPIREAT ending ${AT + 60}`, `HEXPIREAT ending ${AT} FIELDS 1 a`);
      await addField('ending', (text) => text.replace('"1"', '"2"'));
      await save();
      expect(await redis('EXPIRETIME ending', 'HGET ending a')).toEqual([`${AT + 60}`, '2']);
      expect(await storedUntil('ending')).toBe(new Date(AT * 1000).toISOString());
      await addField('ending');
      await page.getByLabel('Expires after').fill('never');
      await save();
      expect(await redis('TTL ending', 'HEXPIRETIME ending FIELDS 2 a b')).toEqual(['-1', `${AT}`, '-1']);
    });

    it('and names those that have expired', async () => {
      const hash = '{"a":"1","z":"1","\\u0000expires":{"fields":{"a":1700000000000}}}';
      await store('PUT', 'kv/redis/ended', hash, 'application/vnd.quorate.hash+json');
      await addField('ended');
      await page.getByText('Redis clients do not see these fields, which have expired: a.').waitFor();
    });
  });

  describe('deletes a key that keeps changing', () => {
    const increment = (bucket: string) => store('POST', `types/counter/${bucket}/busy`, '{"increment":1}');

    it('at once if it is a counter', async () => {
      await increment('b');
      await open('busy');
      await button('Delete').click();
      await increment('b');
      await raceNextWrite(() => increment('b'));
      await button('Delete what you see').click();
      await network.idle();
      expect((await get('kv/b/busy')).status).toBe(404);
    });

    it('on a second decision if it is linearizable', async () => {
      await increment('redis');
      await open('busy', 'redis');
      await button('Delete').click();
      await increment('redis');
      await button('Delete what you see').click();
      await page.getByText('Nothing was deleted').waitFor();
      await raceNextWrite(() => increment('redis'));
      await button('Delete it even if it changes').click();
      await soon(async () => (await get('kv/redis/busy')).status).toBe(404);
    });
  });

  it('leaves the focus in the field in which the user types', async () => {
    const context = { 'Causal-Context': headerOf(await get('kv/b/focus'), 'causal-context') };
    for (const text of ['a', 'b']) await store('PUT', 'kv/b/focus', text, 'text/plain', context);
    await open('focus');
    await page.getByLabel('Expires after').pressSequentially('10m', { delay: 50 });
    expect([await page.getByLabel('Expires after').inputValue(), await value().inputValue()]).toEqual(['10m', '']);

    await value().fill('mine');
    await store('PUT', 'kv/b/focus', 'c', 'text/plain');
    await button('Replace them').click();
    await page.getByLabel('Keys that begin with').focus();
    await side('Yours').waitFor();
    expect(await page.getByLabel('Keys that begin with').and(page.locator(':focus')).count()).toBe(1);
  });

  it('offers a trace only for keys that have one', async () => {
    const trace = page.getByRole('link', { name: 'Trace a request' });
    await open('traced');
    await trace.waitFor();
    await redis('SET untraced 1');
    await open('untraced', 'redis');
    await button('Edit').waitFor();
    expect(await trace.count()).toBe(0);
  });

  it('says that broken JSON is kept as text', async () => {
    await open('broken');
    await value().fill('{"x":1,}');
    await page.getByText('not valid JSON').waitFor();
    await page.getByRole('combobox').selectOption('map');
    await page.getByLabel('Its value').fill('{"x":1,}');
    await page.getByText('not valid JSON').waitFor();
  });
});
