/** Where equal values or a lost response hide what has happened, the user decides. */
import { describe, expect, it } from 'vitest';
import { hasBrowser } from '../../support/browser.ts';
import { headerOf } from '../support/http-request.ts';
import { atNextWrite, button, get, network, open, page, redis, save, store, useKeysView, value } from './keys-view.ts';

const ALL_FIELDS = 'All fields, the newest of each';
const LISTS = 'Both lists joined';

describe.skipIf(!hasBrowser)('the Keys view in doubt', () => {
  useKeysView();

  const edit = async (key: string, text: string, bucket?: string): Promise<void> => {
    await open(key, bucket);
    await button('Edit').click();
    await value().fill(text);
  };
  const press = async (name: string): Promise<void> => {
    await button(name).click();
    await network.idle();
  };
  const loseResponseTo = async (name: string): Promise<void> => {
    await network.loseResponseTo(() => button(name).click());
    await page.getByText('may have been applied').waitFor();
  };
  const says = async (text: string): Promise<boolean> => (await page.getByText(text).count()) > 0;
  /** What each button whose name begins so would store. */
  const offered = async (name: string): Promise<readonly string[]> => {
    const texts = [];
    for (const offer of await page.getByRole('button', { name }).all()) {
      await offer.click();
      texts.push(JSON.stringify(JSON.parse(await value().inputValue())));
    }
    return texts;
  };

  describe('takes the same change of another client for a conflict', () => {
    it('in a value, also after a visit to another key', async () => {
      await redis('SET n 5');
      await edit('n', '6', 'redis');
      await redis('INCR n');
      await press('Save');
      expect(await says('has made the same change')).toBe(true);
      await button('Cancel').click();
      await edit('n', '7', 'redis');
      await redis('INCR n');
      await page.getByText('Save to see both values').waitFor();
      await open('elsewhere');
      await page.getByText('Not saved yet').waitFor();
    });

    it.each(['redis', 'b'])('after a save that has not arrived, in %s', async (bucket) => {
      await store('PUT', `kv/${bucket}/unsent`, '5');
      await edit('unsent', '6', bucket);
      await atNextWrite((route) => route.abort());
      await press('Save');
      await store('PUT', `kv/${bucket}/unsent`, '6');
      await press('Save');
      expect(await button('Replace them').count()).toBe(1);
    });

    it('in a field of a hash', async () => {
      await redis('HSET hash n 5 other 1');
      await edit('hash', '{"n":"6","other":"2"}', 'redis');
      await redis('HINCRBY hash n 1');
      await press('Save');
      expect(await says('Check these in the result: n.')).toBe(true);
    });

    it('in a field of a map', async () => {
      await store('POST', 'types/map/b/map', '{"update":{"n":{"assign":5}}}');
      await open('map');
      await page.getByLabel('Value of the field').fill('6');
      await store('POST', 'types/map/b/map', '{"update":{"n":{"assign":6}}}');
      await network.idle();
      await page.getByLabel('Value of the field').press('Enter');
      await network.idle();
      expect(await says('Somebody else has changed it to')).toBe(true);
    });
  });

  it('keeps a note that the writer of a sibling has not seen, and names one that differs', async () => {
    await store('PUT', 'kv/b/notes', '{"a":1}');
    const context = { 'Causal-Context': headerOf(await get('kv/b/notes'), 'causal-context') };
    await store('PUT', 'kv/b/notes', '{"a":1}', undefined, { 'Quorate-Meta-Late': 'x', 'Quorate-Meta-By': 'ann' });
    await edit('notes', '{"a":2}');
    await save();
    await store('PUT', 'kv/b/notes', '{"a":1,"b":1}', undefined, { ...context, 'Quorate-Meta-By': 'bob' });
    await button(ALL_FIELDS).click();
    const isNamed = await says('These notes differ: by.');
    await save('Replace them');
    expect([(await get('kv/b/notes')).headers['quorate-meta-late'], isNamed]).toEqual(['x', true]);
  });

  describe('offers a merge for each outcome of an unconfirmed save', () => {
    it('that the other client has undone', async () => {
      await store('PUT', 'kv/b/undone', '["a"]');
      await edit('undone', '["a","job"]');
      await loseResponseTo('Save');
      await store('PUT', 'kv/b/undone', '["a","theirs"]');
      await press('Save');
      expect(await offered(LISTS)).toEqual(['["a","theirs","job"]', '["a","theirs"]']);
    });

    it('that the user has partly taken back', async () => {
      await store('PUT', 'kv/b/back', '{"a":1,"b":1}');
      await edit('back', '{"a":2,"b":2}');
      await loseResponseTo('Save');
      await store('PUT', 'kv/b/back', '{"a":2,"b":2,"c":1}');
      await value().fill('{"a":1,"b":2}');
      await press('Save');
      expect(await offered(ALL_FIELDS)).toEqual(['{"a":2,"b":2,"c":1}', '{"a":1,"b":2,"c":1}']);
    });

    it('that is too old to be repeated', async () => {
      await store('PUT', 'kv/b/old', '["a"]');
      await edit('old', '["a","job"]');
      await loseResponseTo('Save');
      await page.clock.setFixedTime(Date.now() + 600_000);
      await press('Save');
      await page.getByText('Look at the value first').waitFor();
      await store('PUT', 'kv/b/old', '["a","theirs"]');
      await press('Save');
      expect(await offered(LISTS)).toContain('["a","theirs"]');
    });

    it('that another one has followed', async () => {
      await store('PUT', 'kv/b/two', '{"a":1}');
      await edit('two', '{"a":2}');
      await loseResponseTo('Save');
      await value().fill('{"a":1,"b":1}');
      await atNextWrite((route) => route.abort());
      await press('Save');
      await store('PUT', 'kv/b/two', '{"a":2,"c":1}');
      await press('Save');
      expect(await offered(ALL_FIELDS)).toContain('{"a":1,"c":1,"b":1}');
    });
  });

  it('keeps the text of a new key while a data type is chosen', async () => {
    await open('new');
    await value().fill('typed');
    await page.getByRole('combobox').selectOption('set');
    await open('elsewhere');
    await page.getByRole('heading', { name: 'elsewhere' }).waitFor();
    await open('new');
    await page.getByRole('heading', { name: 'new' }).waitFor();
    expect(await value().inputValue()).toBe('typed');
  });

  it.each([
    ['added', '["a","b"]', '["x","a","b"]', '["a","b","x"]', ['a', 'b', 'x']],
    ['moved', '["a","b","c"]', '["b","c"]', '["b","c","a","d"]', ['b', 'c', 'd']],
  ])('merges a Redis set by its members, wherever one was %s', async (key, base, mine, theirs, members) => {
    const put = (text: string) => store('PUT', `kv/redis/${key}`, text, 'application/vnd.quorate.set+json');
    await put(base);
    await edit(key, mine, 'redis');
    await put(theirs);
    await press('Save');
    expect((await offered(LISTS)).map((text) => JSON.parse(text).sort())).toEqual([members]);
  });
});
