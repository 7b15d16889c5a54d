/** The page that nodes serve to people, in a real browser, with real nodes behind it. */

import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { hasBrowser, launchBrowser } from '../../support/browser.ts';
import { eventually } from '../../support/eventually.ts';
import { headerOf, jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

if (!hasBrowser) console.warn('skipped: the tests of the page need `chromium` on the path');

const JSON_TYPE = { 'Content-Type': 'application/json' };
/** On a busy machine, browser and nodes wait for each other. */
const PATIENCE_MS = 60_000;
const PUT = { method: 'PUT', body: 'milk' };
const MARKUP = '<img src=x onerror="alert(1)"><script>alert(2)</script>';

describe.skipIf(!hasBrowser)('the page', () => {
  let browser: Browser;
  let cluster: RealCluster;
  let page: Page;
  /** What no page may have: errors, refused scripts, and dialogs that a script has opened. */
  const complaints: string[] = [];

  beforeAll(async () => {
    [browser, cluster] = await Promise.all([launchBrowser(), RealCluster.create({ nodes: 4, founders: 3 })]);
    await cluster.start(['n1', 'n2', 'n3']);
    await cluster.says(cluster.launch('n4'), /^waiting n4 /m);
    page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    page.on('pageerror', ({ message }) => complaints.push(message));
    page.on('dialog', (dialog) => {
      complaints.push(`a dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.remove();
  });
  afterEach(() => {
    expect(complaints.splice(0)).toEqual([]);
  });

  const open = (view: string, node = 'n1') => page.goto(`${cluster.url(node)}/ui/#/${view}`);
  const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
  const put = async (path: string, body: string, headers = {}) => {
    const { status } = await send(cluster.httpPort('n2'), `/v1/kv/${path}`, { method: 'PUT', body, headers });
    expect(status).toBe(204);
  };
  const stored = async (path: string) => (await send(cluster.httpPort('n2'), `/v1/kv/${path}`)).body.toString();

  it('creates, changes and deletes a key', async () => {
    await open('keys?bucket=carts&key=42');
    await page.getByLabel('Value', { exact: true }).fill('milk');
    await button('Create it').click();
    await button('Edit').click();
    expect(await stored('carts/42')).toBe('milk');

    await page.getByLabel('Value', { exact: true }).fill('milk, bread');
    await button('Save').click();
    await button('Edit').waitFor();
    expect(await stored('carts/42')).toBe('milk, bread');

    await button('Delete').click();
    await button('Delete what you see').click();
    await page.getByText('This key does not exist.').waitFor();
    expect((await send(cluster.httpPort('n2'), '/v1/kv/carts/42')).status).toBe(404);
  });

  it('offers nothing for the replaced value while it waits to read the saved one', async () => {
    await put('carts/slow', 'milk');
    await open('keys?bucket=carts&key=slow');
    await button('Edit').click();
    await page.getByLabel('Value', { exact: true }).fill('bread');
    let held: Promise<void> | undefined;
    let release = () => {};
    await page.route('**/v1/batch/carts*', async (route) => {
      if (route.request().postDataJSON().items[0].op === 'put') held = new Promise((resolve) => (release = resolve));
      else await held;
      await route.continue();
    });
    await button('Save').click();
    await button('Read again').waitFor();
    const offered = await button('Delete').or(button('Edit')).count();
    release();
    await page.unrouteAll({ behavior: 'wait' });
    expect(offered).toBe(0);
    await button('Delete').click();
    await button('Delete what you see').click();
    await page.getByText('This key does not exist.').waitFor();
  });

  it('shows a value although each read ends only after the next one has begun', async () => {
    await put('carts/overtaken', 'butter');
    let releaseLast = () => {};
    await page.route('**/v1/batch/carts*', async (route) => {
      releaseLast();
      await new Promise<void>((resolve) => (releaseLast = resolve));
      await route.continue();
    });
    onTestFinished(() => page.unrouteAll({ behavior: 'ignoreErrors' }));
    await open('keys?bucket=carts&key=overtaken');
    await expect.poll(() => page.getByRole('region', { name: 'Key', exact: true }).textContent()).toContain('butter');
  });

  it.each([
    ['keeps siblings', 'mugs', {}],
    ['has the last write win', 'sensors', { conflict: 'lww' }],
    ['linearizable', 'names', { conflict: 'refuse' }],
  ])(
    'shows what others have changed meanwhile, instead of overwriting it, where a bucket %s',
    async (_, bucket, properties) => {
      const configured = { method: 'PUT', headers: JSON_TYPE, body: JSON.stringify(properties) };
      expect((await send(cluster.httpPort('n1'), `/v1/buckets/${bucket}`, configured)).status).toBe(204);
      await eventually(async () => (await send(cluster.httpPort('n2'), `/v1/kv/${bucket}/7`)).status === 404);
      await put(`${bucket}/7`, 'first');
      await open(`keys?bucket=${bucket}&key=7`);
      await button('Edit').click();
      await page.getByLabel('Value', { exact: true }).fill('mine');
      await put(`${bucket}/7`, 'theirs');
      await button('Save').click();
      await page.getByText('Somebody else has changed this key').waitFor();
      expect(await page.getByRole('article').allInnerTexts()).toEqual([
        expect.stringContaining('theirs'),
        expect.stringContaining('mine'),
      ]);
      expect(await stored(`${bucket}/7`)).toBe('theirs');

      await page.getByLabel('Value', { exact: true }).fill('both');
      await button('Replace them').click();
      await button('Edit').waitFor();
      expect(await stored(`${bucket}/7`)).toBe('both');
    },
  );

  it('merges siblings', async () => {
    const seen = await send(cluster.httpPort('n1'), '/v1/kv/carts/7');
    const context = { 'Causal-Context': headerOf(seen, 'causal-context') };
    await put('carts/7', 'milk, bread', context);
    await put('carts/7', 'milk, eggs', context);
    await open('keys?bucket=carts&key=7');
    const value = page.getByLabel('Value', { exact: true });
    await page.getByRole('article').getByText('Take this').first().waitFor();
    expect([await value.inputValue(), await button('Replace them').isDisabled()]).toEqual(['', true]);
    expect(await page.locator('mark').allInnerTexts()).toEqual(['bread', 'eggs']);
    await page.getByRole('article').filter({ hasText: 'milk, eggs' }).getByText('Take this').click();
    expect(await value.inputValue()).toBe('milk, eggs');
    await value.fill('milk and eggs');
    await button('Both lists joined').click();
    expect(await value.inputValue()).toBe('milk, bread, eggs');
    await button('What you had written').click();
    expect(await value.inputValue()).toBe('milk and eggs');
    await button('Both lists joined').click();
    await button('Replace them').click();
    await button('Edit').waitFor();
    expect(await stored('carts/7')).toBe('milk, bread, eggs');
  });

  it('changes a set by operations', async () => {
    const operation = { method: 'POST', headers: JSON_TYPE, body: '{"add":["new","sale"]}' };
    await send(cluster.httpPort('n1'), '/v1/types/set/tags/42', operation);
    await open('keys?bucket=tags&key=42');
    await button('Remove new').click();
    await page.getByLabel('New member').fill('summer');
    await button('Add').click();
    await button('Remove summer').waitFor();
    expect(await stored('tags/42')).toBe('["sale","summer"]');
  });

  it('keeps keys and values text, however they look', async () => {
    const key = encodeURIComponent(`${MARKUP}${'long'.repeat(200)}`);
    await put(`pages/${key}`, MARKUP, { 'Content-Type': 'text/html' });
    await put('pages/picture', `<svg xmlns="http://www.w3.org/2000/svg">${MARKUP}</svg>`, {
      'Content-Type': 'image/svg+xml',
    });
    await page.setViewportSize({ width: 360, height: 780 });
    for (const view of [`keys?bucket=pages&key=${key}`, 'keys?bucket=pages', 'keys?bucket=pages&key=picture']) {
      await open(view);
      await page
        .getByText(view.endsWith('pages') ? 'longlong' : 'written')
        .first()
        .waitFor();
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360);
      expect(await page.locator('main script, main [onerror]').count()).toBe(0);
    }
    await open(`keys?bucket=pages&key=${key}`);
    expect(await page.locator('pre').textContent()).toBe(MARKUP);
    await page.setViewportSize({ width: 1440, height: 900 });
  });

  it('shows within seconds what others write, and is past a list with one press of Tab', async () => {
    await open('keys?bucket=late&key=1');
    await page.getByText('This key does not exist.').waitFor();
    for (const key of ['1', '2', '%20spaced']) await put(`late/${key}`, `value ${key}`);
    await page.locator('pre', { hasText: 'value 1' }).waitFor();
    await page.getByRole('link', { name: '␣spaced' }).waitFor();
    await page.getByRole('link', { name: '1', exact: true }).focus();
    await page.keyboard.press('ArrowDown');
    expect(await page.locator(':focus').textContent()).toBe('2');
    await page.keyboard.press('Tab');
    await page.getByLabel('Open or create a key').and(page.locator(':focus')).waitFor();
  });

  it('shows whom a request has asked', async () => {
    await put('carts/9', 'milk');
    await open('quorums?bucket=carts&key=9');
    await page.getByRole('combobox', { name: 'r', exact: true }).selectOption('3');
    await button('Read with r=3').click();
    await page.getByText('3 answers were enough').waitFor();
    expect(await page.locator('.timeline li').allInnerTexts()).toHaveLength(3);
    await button('Write with w=2').click();
    await page.getByText('2 replicas on disk were enough').waitFor();
    expect(await stored('carts/9')).toBe('milk');
  });

  it('shows what each r and w gives, and which is the cheapest for an aim', async () => {
    // The nodes need some latencies to tell, of each pair of them.
    const writes = ['n1', 'n2', 'n3'].flatMap((id) => Array.from({ length: 300 }, (_, i) => [id, i] as const));
    for (let at = 0; at < writes.length; at += 50) {
      const some = writes
        .slice(at, at + 50)
        .map(([id, i]) => send(cluster.httpPort(id), `/v1/kv/mugs/${id}-${i}`, PUT));
      expect(new Set((await Promise.all(some)).map(({ status }) => status))).toEqual(new Set([204]));
    }
    await open('quorums?bucket=carts&key=9');
    await page.getByRole('button', { name: 'r=1, w=3' }).click();
    await button('Read with r=1').waitFor();
    await button('Write with w=3').waitFor();
    await page.getByRole('button', { name: /^r=1, w=1: Stale reads, by time since the write/ }).waitFor();
    await page.getByLabel('Owners that may be down').selectOption('1');
    await page.getByText(/^The cheapest is r=\d, w=\d(, sloppy=false)?\.$/).waitFor();

    await page.setViewportSize({ width: 360, height: 780 });
    for (const cell of await page.locator('.matrix th, .matrix button').all()) {
      const { x = 0, width = Number.NaN } = (await cell.boundingBox()) ?? {};
      expect(x + width).toBeLessThanOrEqual(360);
    }
    await page.setViewportSize({ width: 1440, height: 900 });
  });

  it('draws the ring, and marks the owners of a key in their order', async () => {
    const { partition, owners } = jsonOf(await send(cluster.httpPort('n1'), '/v1/cluster/ring?bucket=carts&key=a%26b'));
    await open('ring');
    await page.getByLabel('Bucket', { exact: true }).fill('carts');
    await page.getByLabel('Key', { exact: true }).fill('a&b');
    await button('Find').click();
    await page.getByRole('img', { name: `the key is in partition ${partition},` }).waitFor();
    expect(await page.locator('.replicas b').allInnerTexts()).toEqual(owners);
    const ranks = ['n1', 'n2', 'n3'].map((id) => `${(owners as string[]).indexOf(id) + 1}`);
    expect(await page.locator('.key-marks text').allTextContents()).toEqual(ranks);
  });

  it('lists buckets, sets a quota, and deletes a bucket once its name is typed', async () => {
    const properties = () => send(cluster.httpPort('n1'), '/v1/buckets/scratch').then(jsonOf);
    await send(cluster.httpPort('n1'), '/v1/buckets/scratch', { ...PUT, headers: JSON_TYPE, body: '{"ttl":"1d"}' });
    for (const key of ['a', 'b']) await put(`scratch/${key}`, 'value');
    await open('buckets');
    const row = page.getByRole('row', { name: /^scratch/ });
    await row.getByText('exact').waitFor();
    await row.getByRole('cell', { name: '2', exact: true }).waitFor();
    await row.getByRole('link', { name: 'Manage scratch' }).click();

    await page.getByLabel('Quota, or empty').fill('much');
    await button('Set the quota').click();
    await page.getByRole('alert').getByText('expected a size above 0').waitFor();
    await page.getByLabel('Quota, or empty').fill('2 MiB');
    await button('Set the quota').click();
    await row.getByText(/% of 2\.0MiB/).waitFor();
    expect(await properties()).toMatchObject({ quotaBytes: 2 << 20, ttl: '1d' });

    await page.getByLabel('Use fallbacks').selectOption('false');
    await page.getByLabel('r of writes').fill('1');
    await button('Set the quorums').click();
    await row.getByText('strict quorums, writes read with r=1').waitFor();
    expect(await properties()).toMatchObject({ quotaBytes: 2 << 20, sloppy: false, writeR: 1 });

    await page.getByLabel('Type the bucket’s name').fill('scratc');
    expect(await button('Delete the bucket').isDisabled()).toBe(true);
    await page.getByLabel('Type the bucket’s name').fill('scratch');
    await button('Delete the bucket').click();
    await page.getByText('The bucket was deleted.').waitFor();
    await row.waitFor({ state: 'detached' });
    expect(await properties()).not.toHaveProperty('ttl');
    expect((await send(cluster.httpPort('n1'), '/v1/kv/scratch/a')).status).toBe(404);
  });

  it('shows throttled buckets, and listings among the slowest requests', async () => {
    await put('exports/day-1', 'milk');
    expect((await send(cluster.httpPort('n3'), '/v1/kv/exports?prefix=day')).status).toBe(200);
    const lastAt = new Date().toISOString();
    const throttled = [
      { bucket: 'films', kind: 'large-values', delayed: 1200, rejected: 7, longestWaitMs: 900, lastAt },
    ];
    const view = JSON.parse((await send(cluster.httpPort('n3'), '/v1/cluster/requests')).body.toString());
    await page.route('**/v1/cluster/requests', (route) => route.fulfill({ json: { ...view, throttled } }));
    onTestFinished(async () => {
      await page.unroute('**/v1/cluster/requests');
      await open('cluster');
    });
    await open('requests', 'n3');
    await page.getByRole('row', { name: /^films large values 1,200 7 900\sms/ }).waitFor();
    await page.locator('summary', { hasText: /listing.*exports\/day/ }).click();
    await page.locator('details[open]').getByText('A page of 1 key.').waitFor();
    const link = page.getByRole('link', { name: 'Open the bucket' });
    expect(await link.getAttribute('href')).toBe('#/keys?bucket=exports&prefix=day');
  });

  it('names the key with the most requests to any node, and links to its editor', async () => {
    const items = Array.from({ length: 1000 }, () => ({ op: 'get', key: 'room/<b>' }) as const);
    await new QuorateClient([cluster.url('n1')]).batch('polled', items);
    onTestFinished(async () => void (await open('cluster')));
    await open('requests', 'n3');
    const link = page.getByRole('table', { name: 'Top load by key' }).getByRole('link').first();
    expect([await link.textContent(), await link.getAttribute('href')]).toEqual([
      'polled/room/<b>',
      '#/keys?bucket=polled&key=room%2F%3Cb%3E',
    ]);
    await page.getByLabel('Keys of').selectOption('polled');
    await page.getByRole('table', { name: 'Top load by prefix' }).getByRole('link', { name: 'polled/room/' }).waitFor();
  });

  it('shows how clients were served, and whom a slow request has waited for', async () => {
    // Requests to buckets that refuse conflicts have no explanation. None was sent to n3.
    expect((await send(cluster.httpPort('n3'), '/v1/kv/carts/10', PUT)).status).toBe(204);
    await open('requests', 'n3');
    await page
      .getByRole('region', { name: 'Writes' })
      .getByText(/last (minute|\d+ s): .*\/s, no errors, p50 /)
      .waitFor();
    await page
      .locator('summary', { hasNotText: /listing|batch/ })
      .first()
      .click();
    await page
      .locator('details[open]')
      .getByText(/ enough, after /)
      .waitFor();
  });

  it('asks for nothing while its tab is hidden', async () => {
    const hide = (isHidden: boolean) =>
      page.evaluate(`Object.defineProperty(document, 'hidden', { configurable: true, value: ${isHidden} });
        document.dispatchEvent(new Event('visibilitychange'))`);
    await open('cluster');
    await page.getByRole('row', { name: /^n1/ }).waitFor();
    const asked: string[] = [];
    const note = (request: { url(): string }) => asked.push(request.url());
    await hide(true);
    page.on('request', note);
    await open('requests');
    await page.getByRole('navigation').locator('[aria-current]', { hasText: 'Requests' }).waitFor();
    expect(asked).toEqual([]);
    page.off('request', note);
    await hide(false);
    await page.getByRole('region', { name: 'Reads' }).waitFor();
  });

  it('stages a change, shows its plan, and applies it', async () => {
    await open('cluster');
    await button('Stage').click();
    await page.getByText('n4 joins').waitFor();
    await button('Apply').click();
    const state = page.getByRole('row', { name: /^n4/ }).getByText(/^(up|joins, and fetches its copies)$/);
    await state.waitFor();
    await eventually(async () => {
      const { partitions } = jsonOf(await send(cluster.httpPort('n1'), '/v1/cluster/ring')) as {
        partitions: { owners: string[]; next: string[] | null }[];
      };
      return partitions.every(({ next }) => next === null) && partitions.some(({ owners }) => owners.includes('n4'));
    });
  });

  it('suggests no change to a healthy cluster, and no node to remove', async () => {
    await page.goto('about:blank');
    await open('cluster');
    const change = page.getByRole('combobox', { name: 'Change', exact: true });
    expect([await change.inputValue(), await button('Stage').isDisabled()]).toEqual(['', true]);
    await change.selectOption('leave');
    const node = page.getByRole('combobox', { name: 'Node', exact: true });
    expect([await node.inputValue(), await button('Stage').isDisabled()]).toEqual(['', true]);
  });

  it('shows within seconds that a node is down, and names others when its own node is', async () => {
    await open('cluster');
    await cluster.kill(['n3']);
    await page
      .getByRole('row', { name: /^n3/ })
      .getByText(/^(suspect|down)$/)
      .waitFor();
    await open('requests');
    await page.getByRole('status').getByText('n3').waitFor();
    await open('buckets?bucket=mugs');
    await page.getByLabel('Type the bucket’s name').fill('mugs');
    await button('Delete the bucket').click();
    await page.getByText(/is being deleted.*waits for .*n3/).waitFor();
    await page.reload();
    await page.getByText(/is being deleted.*waits for .*n3/).waitFor();
    await page.getByRole('row', { name: /^mugs being deleted/ }).waitFor();
    await open('cluster');
    await cluster.kill(['n1']);
    await page.getByRole('alert').getByRole('link', { name: 'n2' }).click();
    await page
      .getByRole('row', { name: /^n1/ })
      .getByText(/^(suspect|down)$/)
      .waitFor();
  });
});

it.skipIf(!hasBrowser)('asks for a token in a closed cluster, and says what that may not see', async () => {
  const cluster = await RealCluster.create({ nodes: 2 });
  const browser = await launchBrowser();
  try {
    cluster.setSecret('a secret for tests, which has to be long enough');
    await cluster.start();
    const post = (path: string, body?: string) =>
      send(cluster.httpPort('n1'), path, {
        method: 'POST',
        headers: { ...cluster.headers, ...JSON_TYPE },
        ...(body && { body }),
      });
    const { token } = jsonOf(await post('/v1/tokens', '{"name":"web","read":["carts"]}'));
    expect((await post('/v1/cluster/close')).status).toBe(204);

    const page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    await page.goto(`${cluster.url('n1')}/ui/#/keys?bucket=carts`);
    await page.getByLabel('Token').fill('qt_wrong');
    await page.keyboard.press('Enter');
    await page.getByText('This cluster does not know the token').waitFor();
    await page.getByLabel('Token').fill(String(token));
    await page.keyboard.press('Enter');
    await page.getByText('No keys.').waitFor();
    await page.getByText('Your token does not allow this').waitFor();
    expect(await page.evaluate('localStorage.length')).toBe(0);
    await page.getByRole('link', { name: 'Cluster', exact: true }).click();
    await page.getByText('Changes need a token with the right admin.').waitFor();
    expect(await page.getByRole('button', { name: 'Stage' }).count()).toBe(0);

    const [other] = await Promise.all([
      page.waitForEvent('popup'),
      page.getByRole('row', { name: /^n2/ }).getByRole('link').click(),
    ]);
    await other.getByText('served by n2').waitFor();
    await other.getByRole('button', { name: 'Forget token' }).waitFor();
    expect(other.url()).not.toContain(String(token));
    await other.close();
    await page.goto(`${cluster.url('n1')}/ui/#/keys?bucket=carts`);

    await page.reload();
    await page.getByText('No keys.').waitFor();
    await page.getByRole('button', { name: 'Forget token' }).click();
    await page.getByLabel('Token').waitFor();
  } finally {
    await browser.close();
    await cluster.remove();
  }
});
