/** What the page shows while two of three nodes are down. */
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hasBrowser, launchBrowser } from '../../support/browser.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

if (!hasBrowser) console.warn('skipped: the page in an outage needs `chromium` on the path');

/** On a busy machine, browser and node wait for each other. */
const PATIENCE_MS = 60_000;
const OTHERS = ['n2', 'n3'];

describe.skipIf(!hasBrowser)('the page in an outage', () => {
  let cluster: RealCluster;
  let browser: Browser | undefined;
  let page: Page;
  const store = async (method: string, path: string, body: string): Promise<void> => {
    const headers = { 'Content-Type': 'application/json' };
    expect((await send(cluster.httpPort('n1'), `/v1/${path}`, { method, headers, body })).status).toBeLessThan(300);
  };
  beforeAll(async () => {
    cluster = await RealCluster.create({ nodes: 3 });
    await cluster.start();
    await store('PUT', 'buckets/names', '{"conflict":"linearizable"}');
    await store('PUT', 'kv/names/ann', '"taken"');
    await store('PUT', 'kv/carts/ann?w=all', '"two mugs"');
    await store('POST', 'types/counter/carts/visits?w=all', '{"increment":7}');
    browser = await launchBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.remove();
  });

  const open = (view: string) => page.goto(`${cluster.url('n1')}/ui/#/${view}`);
  const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
  const mark = (): Locator => page.getByText('Possibly stale:');
  const readFromOneNode = async (key: string): Promise<void> => {
    await open(`keys?bucket=carts&key=${key}`);
    await page.getByRole('heading', { name: key }).waitFor();
    await button('Read from one node').click();
    await mark().waitFor();
  };

  it('shows the value of one node while the others are frozen, and allows changes only once they are back', async () => {
    for (const id of OTHERS) cluster.freeze(id);
    try {
      await readFromOneNode('ann');
      await page.getByText('two mugs').waitFor();
      expect([await button('Edit').count(), await button('Delete').count()]).toEqual([0, 0]);
    } finally {
      for (const id of OTHERS) cluster.thaw(id);
    }
    await button('Edit').waitFor();
    expect(await mark().count()).toBe(0);
  });

  it('marks an open key as stale while it has no quorum', async () => {
    await open('keys?bucket=carts&key=visits');
    await page.locator('output').waitFor();
    // The reads that follow the start of the change feed.
    await page.waitForTimeout(3000);
    for (const id of OTHERS) cluster.freeze(id);
    try {
      await mark().waitFor();
    } finally {
      for (const id of OTHERS) cluster.thaw(id);
    }
    await mark().waitFor({ state: 'detached' });
  });

  describe('with two nodes killed', () => {
    beforeAll(async () => {
      await open('keys?bucket=carts&key=ann');
      await button('Edit').click();
      await page.getByLabel('Value', { exact: true }).fill('"three mugs"');
      await cluster.kill(OTHERS);
    });

    it('keeps an edit that had begun, without an editor for the stale value', async () => {
      page.once('dialog', (dialog) => void dialog.accept());
      await page.reload();
      await readFromOneNode('ann');
      await page.getByText('two mugs').waitFor();
      expect(await button('Save').count()).toBe(0);
    });

    it('shows a counter, but does not change it', async () => {
      await readFromOneNode('visits');
      expect([await page.locator('output').textContent(), await button('Add').isDisabled()]).toEqual(['7', true]);
    });

    it('does not claim that a key does not exist, or offer to create it', async () => {
      await readFromOneNode('bob');
      await page.getByText('That node has no value for this key.').waitFor();
      expect(await button('Create it').count()).toBe(0);
    });

    it('lists the keys that it has, and says that they may be outdated', async () => {
      await open('keys?bucket=carts');
      await page.getByText('Keys may be missing or outdated').waitFor();
      const links = page.getByRole('region', { name: 'Keys' }).getByRole('listitem');
      await expect.poll(() => links.allTextContents()).toEqual(['ann', 'visits']);
    });

    it('does not read a linearizable key from one node', async () => {
      await open('keys?bucket=names&key=ann');
      await page.getByText('A linearizable key is not read from one node').waitFor();
      expect([await button('Read from one node').count(), await page.getByText('taken').count()]).toEqual([0, 0]);
    });

    it('first says what works, and advises no replacement', async () => {
      // The node now retains a tombstone for the others, which a replacement would free.
      await store('PUT', 'kv/carts/old?w=1', '1');
      await store('DELETE', 'kv/carts/old?w=1', '');
      await open('cluster');
      const headline = page.getByRole('heading', { name: /^At n1, reads and writes fail.*still work.*n2 and n3/ });
      expect(await headline.textContent()).not.toMatch(/metadata|replace/);
      await page.getByText('the metadata group has no leader').waitFor();
      await page.waitForResponse(/cluster\/nodes/);
      expect(await page.getByText('quorate replace').count()).toBe(0);
    });

    it('continues the edit when the nodes are back', async () => {
      await readFromOneNode('ann');
      await cluster.start(OTHERS);
      expect(await page.getByLabel('Value', { exact: true }).inputValue()).toBe('"three mugs"');
      expect(await mark().count()).toBe(0);
    });
  });
});
