/** The views of buckets, requests and quorums. */
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hasBrowser, launchBrowser } from '../../support/browser.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

if (!hasBrowser) console.warn('skipped: the views of the page need `chromium` on the path');

/** On a busy machine, browser and node wait for each other. */
const PATIENCE_MS = 60_000;

/** Runs in the page: the number of red pixels in the upper half of the first chart. */
const RED_PIXELS = `(() => {
  const canvas = document.querySelector('figure canvas');
  const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height / 2);
  return data.filter((red, i) => i % 4 === 0 && red > data[i + 1] + 80 && red > data[i + 2] + 80).length;
})()`;

describe.skipIf(!hasBrowser)('the views of the page', () => {
  let cluster: RealCluster;
  let browser: Browser | undefined;
  let page: Page;
  const get = (path: string) => send(cluster.httpPort('n1'), `/v1/${path}`);
  const put = async (path: string, body: string): Promise<void> => {
    const request = { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body };
    expect((await send(cluster.httpPort('n1'), `/v1/${path}`, request)).status).toBeLessThan(300);
  };
  beforeAll(async () => {
    cluster = await RealCluster.create({ nodes: 3 });
    await cluster.start();
    browser = await launchBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.remove();
  });

  const open = async (view: string): Promise<void> => {
    await page.goto('about:blank');
    await page.goto(`${cluster.url('n1')}/ui/#/${view}`);
  };
  const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
  const outcome = (success: string | RegExp) =>
    page.getByText(success).or(page.getByRole('alert')).first().textContent();

  it.each([
    ['1.5GiB', 1_610_612_736],
    ['10 MB', 10_000_000],
  ])('takes a quota of %s', async (text, quotaBytes) => {
    await open(`buckets?bucket=quota-${quotaBytes}`);
    await page.getByLabel('Quota, or empty').fill(text);
    await button('Set the quota').click();
    expect(await outcome('Its quota is')).toContain('Its quota is');
    expect(jsonOf(await get(`buckets/quota-${quotaBytes}`))).toMatchObject({ quotaBytes });
  });

  it('manages a new bucket that has the name of a deleted one', async () => {
    await put('kv/scratch/old', '1');
    await open('buckets?bucket=scratch');
    await page.getByLabel('Type the bucket’s name').fill('scratch');
    await button('Delete the bucket').click();
    await page.getByText('The bucket was deleted.').waitFor();
    await put('kv/scratch/new', '1');
    await page.getByLabel('Quota, or empty').waitFor();
    expect(await page.getByText('The bucket was deleted.').count()).toBe(0);
  });

  it('shows errors in the chart if all requests fail, and none if none does', async () => {
    const history = jsonOf(await get('cluster/requests'));
    const steps = (value: number): number[] => Array(60).fill(value);
    const redPixelsWith = async (errors: number): Promise<number> => {
      const reads = { count: steps(100), errors: steps(errors), p50Ms: steps(1), p99Ms: steps(2) };
      const json = { ...history, reads, writes: reads };
      await page.route('**/v1/cluster/requests', (route) => route.fulfill({ json }));
      await open('requests');
      await page.locator('figure canvas').first().waitFor();
      await page.unrouteAll();
      return page.evaluate(RED_PIXELS);
    };
    expect(await redPixelsWith(100)).toBeGreaterThan(200);
    expect(await redPixelsWith(0)).toBe(0);
  });

  describe('with two nodes down', () => {
    beforeAll(async () => {
      await put('buckets/latest', '{"conflict":"lww"}');
      await put('kv/latest/ann?w=all', '"two mugs"');
      await put('kv/carts/ann?w=all', '"two mugs"');
      await cluster.kill(['n2', 'n3']);
    });

    const attempt = async (address: string, name: string, w = '1') => {
      await open(`quorums?${address}`);
      await page.getByRole('combobox', { name: 'r', exact: true }).selectOption('1');
      await page.getByRole('combobox', { name: 'w', exact: true }).selectOption(w);
      await button(name).click();
      const section = page.getByRole('region', { name: 'One request' });
      return section
        .getByText(/on disk was enough/)
        .or(section.getByRole('alert'))
        .first()
        .textContent();
    };

    it.each(['Write with w=1', 'Overwrite with r=1, w=1'])('"%s" stores the value again', async (name) => {
      expect(await attempt('bucket=carts&key=ann', name)).toContain('1 replica on disk was enough');
      const stored = await get('kv/carts/ann?r=1');
      expect([stored.status, stored.body.toString()]).toEqual([200, '"two mugs"']);
    });

    it('"Write with w=1" creates a key', async () => {
      expect(await attempt('', 'Write with w=1')).toContain('1 replica on disk was enough');
      expect((await get('kv/try/quorums?r=1')).status).toBe(200);
    });

    it('"Write with w=2" fails', async () => {
      expect(await attempt('bucket=carts&key=ann', 'Write with w=2', '2')).toMatch(/too few/i);
    });

    it('does not let a value that may be stale win as the last write', async () => {
      expect(await attempt('bucket=latest&key=ann', 'Write with w=1')).toContain('could replace a newer one');
    });
  });
});
