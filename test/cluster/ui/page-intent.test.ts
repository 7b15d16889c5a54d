/** The page changes what it was asked to, once, and nothing else. */
import type { Locator } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import { hasBrowser } from '../../support/browser.ts';
import { headerOf, jsonOf, send } from '../support/http-request.ts';
import {
  button,
  cluster,
  expiryOf,
  get,
  network,
  open,
  page,
  save,
  soon,
  store,
  stored,
  useKeysView,
  value,
} from './keys-view.ts';

describe.skipIf(!hasBrowser)('the Keys view', () => {
  useKeysView();

  const centreOf = async (element: Locator): Promise<[number, number]> => {
    const { x = 0, y = 0, width = 0, height = 0 } = (await element.boundingBox()) ?? {};
    return [x + width / 2, y + height / 2];
  };

  describe('keeps the present expiry', () => {
    it('of a value that was touched after it was read', async () => {
      await store('PUT', 'kv/b/touched?ttl=10m', '1');
      await open('touched');
      await button('Edit').waitFor();
      await store('PATCH', 'kv/b/touched?ttl=5h');
      await page.getByText(/expires in [45]\sh/).waitFor();
      await button('Edit').click();
      await value().fill('2');
      await store('PATCH', 'kv/b/touched?ttl=9h');
      const expiry = await expiryOf('touched');
      await save();
      expect([await stored('touched'), await expiryOf('touched')]).toEqual(['2', expiry]);
    });

    it('of a value that has replaced the edited one', async () => {
      await store('PUT', 'kv/b/replaced?ttl=10m', '1');
      await open('replaced');
      await button('Edit').click();
      await value().fill('2');
      await store('PUT', 'kv/b/replaced?ttl=5h', '3');
      const expiry = await expiryOf('replaced');
      await button('Save').click();
      await save('Replace them');
      expect([await stored('replaced'), await expiryOf('replaced')]).toEqual(['2', expiry]);
    });

    it('of siblings that are touched while they are merged', async () => {
      const context = { 'Causal-Context': headerOf(await get('kv/b/two'), 'causal-context') };
      for (const body of ['a', 'b'])
        await send(cluster.httpPort('n1'), '/v1/kv/b/two?ttl=10m', { method: 'PUT', body, headers: context });
      await open('two');
      await button('Newest').click();
      const expiry = new Date(Date.now() + 86_400_000).toISOString();
      await store('PATCH', `kv/b/two?expires=${expiry}`);
      await save('Replace them');
      expect(await expiryOf('two')).toBe(expiry);
    });
  });

  it('sets an expiry although somebody has put the same value again, and names the field of a bad one', async () => {
    await store('PUT', 'kv/b/same', '1');
    await open('same');
    await button('Edit').click();
    await page.getByLabel('Expires after').fill('1h');
    await store('PUT', 'kv/b/same', '1');
    await save();
    expect(await expiryOf('same')).toBeDefined();

    await button('Edit').click();
    await page.getByLabel('Expires after').fill('soon');
    await button('Save').click();
    expect(await page.getByRole('alert').textContent()).toMatch(/^Expires after: expected/);
  });

  describe('takes no second click for a decision', () => {
    it('to delete a key', async () => {
      await store('PUT', 'kv/b/twice', '1');
      await open('twice');
      await button('Delete').dblclick({ delay: 50 });
      await network.idle();
      expect(await stored('twice')).toBe('1');
    });

    it.each([
      ['field', 'map', '{"update":{"a":"1","b":"2","c":"3"}}', '{"b":"2","c":"3"}'],
      ['member', 'set', '{"add":["a","b","c"]}', '["b","c"]'],
    ])('to remove the next %s', async (key, type, operation, rest) => {
      await store('POST', `types/${type}/b/${key}`, operation);
      await open(key);
      const place = await centreOf(button('Remove a'));
      await page.mouse.click(...place);
      await button('Remove a').waitFor({ state: 'hidden' });
      await soon(() => button('Remove b').isEnabled()).toBe(true);
      await page.mouse.click(...place);
      await network.idle();
      expect(await stored(key)).toBe(rest);
    });

    it('to use a button that has moved under the pointer, until it has said so', async () => {
      await store('POST', 'types/map/b/moved', '{"update":{"a":"1","b":"2"}}');
      await open('moved');
      const [x, y] = await centreOf(button('Remove a'));
      const [, nextY] = await centreOf(button('Remove b'));
      await page.mouse.move(x, y);
      // As when a notice above the view disappears.
      await page.evaluate(`document.querySelector('main').style.marginTop = '${y - nextY}px'`);
      await page.mouse.click(x + 1, y);
      await network.idle();
      expect(await stored('moved')).toBe('{"a":"1","b":"2"}');
      await page.getByText('This button has moved under the pointer').waitFor();
      await page.mouse.move(0, 0);
      await page.mouse.click(x, y);
      await soon(() => stored('moved')).toBe('{"a":"1"}');
    });
  });

  describe('loses no typing while it writes', () => {
    it('the members of a new set', async () => {
      await open('fruit');
      await page.getByRole('combobox').selectOption('set');
      await page.getByLabel('New member').focus();
      await page.keyboard.type('apple\npear\nplum\nquince\n', { delay: 80 });
      await soon(() => stored('fruit')).toBe('["apple","pear","plum","quince"]');
    });

    it('the fields of a map', async () => {
      await store('POST', 'types/map/b/typed', '{"update":{"a":"x"}}');
      await open('typed');
      await page.getByLabel('Value of the field').press('End');
      await page.keyboard.type('y\nand so on and on\n', { delay: 80 });
      for (const name of ['b', 'c']) {
        await page.getByLabel('New field').fill(name);
        await page.getByLabel('Its value').pressSequentially('text\n', { delay: 80 });
      }
      await soon(() => stored('typed')).toBe('{"a":"xyand so on and on","b":"text","c":"text"}');
    });
  });

  describe('after a lost response', () => {
    it.each([
      ['counter', '{"increment":5}', '6', '7'],
      ['map', '{"update":{"n":{"increment":5}}}', '{"n":6}', '{"n":7}'],
    ])('counts once in a %s', async (type, operation, once, twice) => {
      await store('POST', `types/${type}/b/${type}`, operation);
      await open(type);
      const add = button('Add').first();
      await network.loseResponseTo(() => add.click());
      await add.click();
      await network.idle();
      expect(await stored(type)).toBe(once);
      await add.click();
      await soon(() => stored(type)).toBe(twice);
    });

    it('adds a member again that another client has removed meanwhile', async () => {
      await store('POST', 'types/set/b/again', '{"add":["a"]}');
      await open('again');
      await network.loseResponseTo(() => page.getByLabel('New member').pressSequentially('b\n'));
      await page.getByText('may have been applied').waitFor();
      await store('DELETE', 'kv/b/again');
      await store('POST', 'types/set/b/again', '{"add":["a"]}');
      await button('Try again').click();
      await soon(() => stored('again')).toBe('["a","b"]');
    });

    it('says that a member may have been added, and keeps it', async () => {
      await store('POST', 'types/set/b/unsure', '{"add":["a"]}');
      await open('unsure');
      await network.loseResponseTo(() => page.getByLabel('New member').pressSequentially('b\n'));
      await page.getByText('may have been applied').waitFor();
      await button('Try again').click();
      await page.getByText('Not confirmed').waitFor({ state: 'detached' });
      expect([await stored('unsure'), await page.getByRole('alert').count()]).toEqual(['["a","b"]', 0]);
    });
  });

  it('changes the type of a field only if it is told to', async () => {
    await store('POST', 'types/map/b/types', '{"update":{"json":{"assign":{"a":1}},"zip":"01234"}}');
    await open('types');
    const field = (name: string) => page.getByRole('row', { name }).getByLabel('Value of the field');
    await field('zip').fill('12345');
    await field('zip').press('Enter');
    await button('Save').waitFor({ state: 'detached' });
    await field('json').fill('{"a":2,}');
    await field('json').press('Enter');
    await network.idle();
    expect(jsonOf(await get('kv/b/types'))).toEqual({ json: { a: 1 }, zip: '12345' });
    await button('Save as text').click();
    await field('zip').fill('7');
    await button('Save as a number').click();
    await soon(async () => jsonOf(await get('kv/b/types'))).toEqual({ json: '{"a":2,}', zip: 7 });
  });

  it.each([
    ['hash', '{"f":"1"}', '{"f":"1","g":4}', '{"f":"1","g":"4"}'],
    ['list', '["a"]', '[]', '["a","b"]'],
    ['set', '["a"]', '["a",1]', '["1","a"]'],
    ['zset', '{"a":1}', '{"a":"2"}', '{"a":2,"b":"Infinity"}'],
  ])('stores no Redis %s that Redis clients could not read', async (type, first, bad, good) => {
    await store('PUT', `collections/redis/${type}`, first, `application/vnd.quorate.${type}+json`);
    await open(type, 'redis');
    await button('Edit').click();
    await value().fill(bad);
    await page.getByLabel('Content type').press('Enter');
    await page.getByText('Redis clients could not read this').or(button('Edit')).waitFor();
    expect((await get(`collections/redis/${type}`)).body.toString()).toContain(`{"piece":${first}}`);
    await value().fill(good);
    await save();
    expect((await get(`collections/redis/${type}`)).body.toString()).toContain(`{"piece":${good}}`);
  });

  it('deletes a changed value once it has been shown', async () => {
    await store('PUT', 'kv/b/changed', '"old"');
    await open('changed');
    await button('Delete').click();
    await store('PUT', 'kv/b/changed', '"new"');
    await button('Delete what you see').click();
    await page.getByText('Nothing was deleted').waitFor();
    expect(await page.locator('pre').textContent()).toBe('"new"');
    // The second half of a double click.
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await network.idle();
    expect(await stored('changed')).toBe('"new"');
    await button('Delete what you see').click();
    await page.getByText('This key does not exist.').waitFor();
  });

  it('shows the expiry that an emptied set keeps', async () => {
    await store('POST', 'types/set/b/emptied?ttl=2h', '{"add":["guest"]}');
    await store('POST', 'types/set/b/emptied', '{"remove":["guest"]}');
    await open('emptied');
    await page.getByText('This key does not exist.').waitFor();
    expect(await page.getByText('has left its expiry').textContent()).toMatch(/added to it expires in \d/);
  });

  it('deletes a list that is too large to show, unless it has changed', async () => {
    const append = (items: readonly string[]) =>
      store('POST', 'collections/redis/long', JSON.stringify(items), 'application/vnd.quorate.list+json');
    await append(Array(1200).fill('x'.repeat(1000)));
    await open('long', 'redis');
    await button('Delete').click();
    await append(['more']);
    await button('Delete what you see').click();
    await page.getByText('Nothing was deleted').waitFor();
    await page.getByText('1201 members').waitFor();
    await button('Delete what you see').click();
    await page.getByText('This key does not exist.').waitFor();
  });

  it('creates a counter in place of a value that was typed', async () => {
    await open('second-thought');
    await value().fill('typed');
    for (const kind of ['counter', 'value']) await page.getByRole('combobox').selectOption(kind);
    expect(await value().inputValue()).toBe('typed');
    await page.getByRole('combobox').selectOption('counter');
    await button('Add').click();
    await button('Delete').waitFor();
    expect(await page.locator('output').textContent()).toBe('1');
  });

  it('brings further keys into view, and keeps the prefix through a reload', async () => {
    const items = Array.from({ length: 250 }, (_, i) => ({ op: 'put', key: `k${1000 + i}`, value: '' }));
    await store('POST', 'batch/many', JSON.stringify({ items }));
    await page.goto(`${cluster.url('n1')}/ui/#/keys?bucket=many`);
    await button('Show more keys').click();
    await page.getByRole('link', { name: 'k1200' }).waitFor();
    const [x, y] = await centreOf(page.locator('section.list .links'));
    await soon(() => page.evaluate(`document.elementFromPoint(${x}, ${y}).textContent`)).toMatch(/^k12\d\d$/);
    await page.getByLabel('Keys that begin with').pressSequentially('k124');
    await page.reload();
    expect(await page.getByLabel('Keys that begin with').inputValue()).toBe('k124');
  });
});
