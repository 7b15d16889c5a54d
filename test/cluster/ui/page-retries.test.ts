/** A change whose response was lost is applied once, and one that has failed is not forgotten. */
import { describe, expect, it } from 'vitest';
import { hasBrowser } from '../../support/browser.ts';
import { jsonOf } from '../support/http-request.ts';
import {
  atNextWrite,
  button,
  cluster,
  get,
  network,
  open,
  page,
  redis,
  save,
  soon,
  store,
  stored,
  useKeysView,
  value,
} from './keys-view.ts';

const TEN_MINUTES_MS = 600_000;

describe.skipIf(!hasBrowser)('the Keys view', () => {
  useKeysView();

  const loseResponseTo = async (name: string): Promise<void> => {
    await network.loseResponseTo(() => button(name).first().click());
    await page.getByText('may have been applied').waitFor();
  };
  const add = async (step: number): Promise<void> => {
    await page.getByLabel('Step').fill(String(step));
    await button('Add').first().click();
    await network.idle();
  };
  const visit = async (key: string, bucket?: string): Promise<void> => {
    await open(key, bucket);
    await page.getByRole('heading', { name: key }).waitFor();
  };
  const notSaved = () => page.getByText('Not saved yet');

  describe('counts an addition once', () => {
    it('after a change of another key, another change of this one, and a reload', async () => {
      for (const key of ['first', 'second']) await store('POST', `types/counter/b/${key}`, '{"increment":10}');
      await visit('first');
      await loseResponseTo('Add');
      await visit('second');
      await add(1);
      await visit('first');
      await add(100);
      await page.reload();
      await add(1);
      expect([await stored('first'), await stored('second')]).toEqual(['111', '11']);
      await add(1);
      expect(await stored('first')).toBe('112');
    });

    it('if the page is reloaded before the response', async () => {
      await store('POST', 'types/map/b/reloaded', '{"update":{"n":{"increment":10}}}');
      await visit('reloaded');
      await atNextWrite((route) => route.fetch());
      await button('Add').first().click();
      await soon(() => stored('reloaded')).toBe('{"n":11}');
      await page.reload();
      await add(1);
      expect(await stored('reloaded')).toBe('{"n":11}');
    });

    it('and asks for a look at the value when the node may have forgotten it', async () => {
      await store('POST', 'types/counter/b/late', '{"increment":10}');
      await visit('late');
      await loseResponseTo('Add');
      await page.clock.setFixedTime(Date.now() + TEN_MINUTES_MS);
      for (const _ of [1, 2]) await add(1);
      expect(await page.getByRole('alert').textContent()).toContain('Look at the value first');
      expect(await stored('late')).toBe('11');
      await button('Apply it as a new change').click();
      await soon(() => stored('late')).toBe('12');
    });

    it('and the same one again when the first is discarded', async () => {
      await store('POST', 'types/counter/b/another', '{"increment":10}');
      await visit('another');
      await loseResponseTo('Add');
      await button('Discard').click();
      await add(1);
      expect(await stored('another')).toBe('12');
    });
  });

  it('keeps an operation that fails after the user has left its key', async () => {
    await store('POST', 'types/set/b/left', '{"add":["a","b"]}');
    await visit('left');
    await atNextWrite((route) => visit('elsewhere').then(() => route.abort()));
    await button('Remove a').click();
    await notSaved().getByRole('link', { name: 'left' }).click();
    await button('Try again').click();
    await soon(() => stored('left')).toBe('["b"]');
  });

  it('removes a counter from a map once, and keeps later increments', async () => {
    await store('POST', 'types/map/b/reset', '{"update":{"a":1,"n":{"increment":10}}}');
    await visit('reset');
    await loseResponseTo('Remove n');
    await store('POST', 'types/map/b/reset', '{"update":{"n":{"increment":3}}}');
    await button('Try again').click();
    await page.getByText('Not confirmed').waitFor({ state: 'detached' });
    await network.idle();
    expect(await stored('reset')).toBe('{"a":1,"n":3}');
  });

  it('deletes a counter once, and keeps later increments', async () => {
    await store('POST', 'types/counter/b/once', '{"increment":10}');
    await visit('once');
    await button('Delete').click();
    await atNextWrite(async (route) => {
      await route.fetch();
      await store('POST', 'types/counter/b/once', '{"increment":3}');
      await route.abort();
    });
    await button('Delete what you see').click();
    await page.getByText('may have been applied').waitFor();
    await button('Delete what you see').click();
    await network.idle();
    expect(await stored('once')).toBe('3');
  });

  it.each(['b', 'redis'])('deletes the value that has followed an unconfirmed delete, in %s', async (bucket) => {
    await store('PUT', `kv/${bucket}/back`, 'earlier');
    await visit('back', bucket);
    await button('Delete').click();
    await atNextWrite(async (route) => {
      await route.fetch();
      await store('PUT', `kv/${bucket}/back`, 'successor');
      await route.abort();
    });
    await button('Delete what you see').click();
    await page.getByText('may have been applied').waitFor();
    await page.getByText('successor').waitFor();
    await button('Delete').click();
    await button('Delete what you see').click();
    await network.idle();
    expect((await get(`kv/${bucket}/back`)).status).toBe(404);
  });

  it.each([
    ['RPUSH list a', '["a","b"]', 'RPOP list', 'LRANGE list 0 -1', 'a'],
    ['SADD set a', '["a","b"]', 'SREM set b', 'SMEMBERS set', 'a'],
    ['HSET hash a 1', '{"a":"2"}', 'HINCRBY hash a 5', 'HGET hash a', '7'],
    ['ZADD zset 1 a', '{"a":2}', 'ZINCRBY zset 5 a', 'ZSCORE zset a', '7'],
    ['INCR counter', '2', 'INCRBY counter 5', 'GET counter', '7'],
    ['SET string a', 'b', 'APPEND string c', 'GET string', 'bc'],
  ])(
    'does not repeat an edit that another client has built on, after %s',
    async (first, mine, theirs, read, result) => {
      await redis(first);
      await visit(first.split(' ')[1] ?? '', 'redis');
      await button('Edit').click();
      await value().fill(mine);
      await loseResponseTo('Save');
      await redis(theirs);
      await page.reload();
      await save();
      expect(await redis(read)).toEqual([result]);
    },
  );

  it.each(['b', 'redis', 'lww'])('shows a conflict if only the other write has arrived, in %s', async (bucket) => {
    await store('PUT', 'buckets/lww', '{"conflict":"lww"}');
    await store('PUT', `kv/${bucket}/never-sent`, '1');
    await visit('never-sent', bucket);
    await button('Edit').click();
    await value().fill('2');
    await atNextWrite((route) => route.abort());
    await button('Save').click();
    await page.getByText('may have been applied').waitFor();
    await store('PUT', `kv/${bucket}/never-sent`, '3');
    await button('Save').click();
    await page.getByText('Somebody else has changed this key').waitFor();
    expect(await stored('never-sent', bucket)).toBe('3');
    await save('Replace them');
    expect(await stored('never-sent', bucket)).toBe('2');
  });

  it.each(['b', 'redis'])('does not create a key again that another client has consumed, in %s', async (bucket) => {
    await visit('consumed', bucket);
    await value().fill('job');
    await loseResponseTo('Create it');
    await store('DELETE', `kv/${bucket}/consumed`);
    await page.reload();
    await button('Create it').click();
    await network.idle();
    expect((await get(`kv/${bucket}/consumed`)).status).toBe(404);
  });

  it.each([
    ['recognises the retry', false],
    ['asks for a look if the node has restarted', true],
  ])('does not create a consumed key again after many other writes, but %s', async (_, isRestarted) => {
    const key = `busy-${isRestarted}`;
    await visit(key);
    await value().fill('job');
    await loseResponseTo('Create it');
    for (let i = 0; i < 9; i++) await store('PUT', `kv/b/${key}`, `${i}`, 'text/plain', { 'Idempotency-Key': `${i}` });
    await store('DELETE', `kv/b/${key}`);
    if (isRestarted) await cluster.kill().then(() => cluster.start());
    await page.reload();
    await button('Create it').click();
    await network.idle();
    expect((await get(`kv/b/${key}`)).status).toBe(404);
    expect(await page.getByText('Look at the value first').count()).toBe(isRestarted ? 1 : 0);
    if (!isRestarted) return;
    await save('Create it');
    expect(await stored(key)).toBe('job');
  });

  it('says that the other value may contain an unconfirmed edit, and merges that edit once', async () => {
    await store('PUT', 'kv/b/built-on', '["a","b"]');
    await visit('built-on');
    await button('Edit').click();
    await value().fill('["a","mine","b"]');
    await loseResponseTo('Save');
    await store('PUT', 'kv/b/built-on', '["a","mine","theirs"]');
    await button('Save').click();
    await page.getByText('may already contain your change').waitFor();
    await button('Both lists joined').click();
    await save('Replace them');
    expect(await stored('built-on')).toBe('["a","mine","theirs"]');
  });

  it('takes its own unconfirmed write for no conflict', async () => {
    await store('PUT', 'kv/b/typed-on', 'a', 'text/plain');
    await visit('typed-on');
    await button('Edit').click();
    await value().fill('ab');
    await loseResponseTo('Save');
    await value().fill('abc');
    await save();
    expect(await stored('typed-on')).toBe('abc');
  });

  describe('says “Not saved yet”', () => {
    it('of no edit that is stored', async () => {
      await store('PUT', 'kv/b/arrived', '1');
      await store('POST', 'types/map/b/arrived-field', '{"update":{"a":"1"}}');
      await visit('arrived');
      await button('Edit').click();
      await value().fill('2');
      await loseResponseTo('Save');
      await network.idle();
      await visit('arrived-field');
      await page.getByLabel('Value of the field').fill('2');
      await loseResponseTo('Save');
      await network.idle();
      await visit('elsewhere');
      expect(await notSaved().count()).toBe(0);
    });

    it('of no field that the user has removed', async () => {
      await store('POST', 'types/map/b/dropped', '{"update":{"a":"1","b":"2"}}');
      await visit('dropped');
      await page.getByLabel('Value of the field').first().fill('typed');
      await button('Remove a').click();
      await network.idle();
      await visit('elsewhere');
      expect(await notSaved().count()).toBe(0);
    });

    it('of a field that another client has removed, until its text is discarded', async () => {
      await store('POST', 'types/map/b/orphan', '{"update":{"a":"1","b":"2"}}');
      await visit('orphan');
      await page.getByLabel('Value of the field').first().fill('typed');
      await store('POST', 'types/map/b/orphan', '{"remove":["a"]}');
      await visit('elsewhere');
      await notSaved().getByRole('link', { name: 'orphan' }).click();
      await page.getByText('a = typed').waitFor();
      await button('Discard').click();
      await visit('elsewhere');
      expect(await notSaved().count()).toBe(0);
    });
  });

  it('keeps small input through a reload, although other input is too large for that', async () => {
    await store('POST', 'types/counter/b/small', '{"increment":10}');
    await visit('small');
    await loseResponseTo('Add');
    await visit('huge');
    const buffer = Buffer.alloc(5 << 20, 0xff);
    await page.getByLabel('From a file').setInputFiles({ name: 'huge', mimeType: 'image/png', buffer });
    await page.getByText('of binary data').waitFor();
    await page.reload();
    await visit('small');
    await add(1);
    expect(await stored('small')).toBe('11');
  });

  // The last test, because it secures the cluster.
  it('leaves no input to the user of another token', async () => {
    await cluster.kill();
    cluster.setSecret('a secret for tests, which has to be long enough');
    await cluster.start();
    const signIn = async (name: string): Promise<void> => {
      const { token } = jsonOf(await store('POST', 'tokens', JSON.stringify({ name, write: ['b'] })));
      await page.getByLabel('Token').fill(String(token));
      await page.keyboard.press('Enter');
    };
    const remembered = () => page.evaluate('JSON.stringify([sessionStorage, localStorage])');
    await store('POST', 'cluster/close');
    // The refusal of the first read arrives only after the token has been entered.
    let release = () => {};
    const held = new Promise<void>((resolve) => (release = resolve));
    await page.route('**/v1/batch/**', (route) => held.then(() => route.fallback()), { times: 1 });
    await open('private');
    await signIn('ann');
    await button('Forget token').waitFor();
    release();
    await network.idle();
    expect(await page.getByLabel('Token').count()).toBe(0);
    await value().fill('confidential');
    await store('DELETE', 'tokens/ann');
    await page.reload();
    await signIn('bob');
    expect(await value().inputValue()).toBe('');
    expect(await remembered()).not.toContain('confidential');

    await value().fill('confidential');
    await raceSignOut();
    await page.reload();
    expect(await remembered()).not.toMatch(/confidential|qt_/);
  });

  /** The write fails only after the user has signed out. */
  async function raceSignOut(): Promise<void> {
    await atNextWrite((route) =>
      button('Forget token')
        .click()
        .then(() => route.abort()),
    );
    await Promise.all([
      page.waitForEvent('requestfailed', (one) => /batch/.test(one.url())),
      button('Create it').click(),
    ]);
  }
});
