/** What an edit in the page keeps. */
import type { Browser, Dialog, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Firefox, hasBrowser, hasFirefox, launchBrowser } from '../../support/browser.ts';
import { eventually } from '../../support/eventually.ts';
import { PoorNetwork } from '../../support/poor-network.ts';
import { headerOf, jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

if (!hasBrowser) console.warn('skipped: edits in the page need `chromium` on the path');
if (!hasFirefox) console.warn('skipped: an edit in Firefox needs `firefox-esr` on the path');

/** On a busy machine, browser and node wait for each other. */
const PATIENCE_MS = 60_000;
const JSON_TYPE = { 'Content-Type': 'application/json' };

describe('edits in the page', () => {
  let cluster: RealCluster;
  let browser: Browser | undefined;
  let page: Page;
  let network: PoorNetwork;
  beforeAll(async () => {
    cluster = await RealCluster.create({ nodes: 1 });
    await cluster.start();
    if (!hasBrowser) return;
    browser = await launchBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    network = await PoorNetwork.of(page);
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.remove();
  });

  const ask = (path: string, method = 'GET', body?: string, headers = {}) =>
    send(cluster.httpPort('n1'), path, { method, headers, ...(body !== undefined && { body }) });
  const stored = async (path: string) => (await ask(`/v1/kv/${path}`)).body.toString();

  describe.skipIf(!hasBrowser)('in Chromium', () => {
    const bucket = 'edits';
    const open = (key: string) => page.goto(`${cluster.url('n1')}/ui/#/keys?bucket=${bucket}&key=${key}`);
    const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
    const value = (): Locator => page.getByLabel('Value', { exact: true });
    const saveAtSecondAttempt = async (): Promise<void> => {
      await network.loseResponseTo(() => button('Save').click());
      await page.getByText('may have been applied').waitFor();
      await button('Save').click();
    };

    it('keep the moment at which a value expires, its metadata and its line ends', async () => {
      const headers = { 'Content-Type': 'text/plain', 'Quorate-Meta-By': 'ann' };
      await ask(`/v1/kv/${bucket}/text?ttl=1h`, 'PUT', 'a\r\nb\nc', headers);
      const before = await ask(`/v1/kv/${bucket}/text`);
      await open('text');
      await button('Edit').click();
      await value().fill('a\nb!\nc');
      await saveAtSecondAttempt();
      await button('Edit').waitFor();
      const after = await ask(`/v1/kv/${bucket}/text`);
      expect(after.body.toString()).toBe('a\r\nb!\nc');
      for (const header of ['expires', 'quorate-meta-by', 'content-type'])
        expect(headerOf(after, header)).toBe(headerOf(before, header));
    });

    it('keep when a map expires, what others have put into its fields, and all digits', async () => {
      const path = `/v1/types/map/${bucket}/map`;
      await ask(`${path}?ttl=1h`, 'POST', '{"update":{"city":"Oslo"}}', JSON_TYPE);
      await open('map');
      await page.getByLabel('Value of the field').fill('Bergen');
      await ask(`${path}?ttl=1h`, 'POST', '{"update":{"city":"Turku"}}', JSON_TYPE);
      const before = await ask(path);
      await page.getByText('Somebody else has changed it to').waitFor();
      await button('Take theirs').click();
      await page.getByLabel('New field').fill('id');
      await page.getByLabel('Its value: text or JSON').fill('12345678901234567890');
      await button('Add').click();
      await button('Remove id').waitFor();
      const after = await ask(path);
      expect(jsonOf(after)).toEqual({ city: 'Turku', id: '12345678901234567890' });
      expect(headerOf(after, 'expires')).toBe(headerOf(before, 'expires'));
    });

    it('show and store the digits of the numbers in a map', async () => {
      await ask(`/v1/types/map/${bucket}/sums`, 'POST', '{"update":{"sum":98765432109876.5432}}', JSON_TYPE);
      await open('sums');
      await button('Remove sum').waitFor();
      const field = page.getByLabel('Value of the field');
      expect(await field.inputValue()).toBe('98765432109876.5432');
      await field.fill('98765432109876.5430');
      await saveAtSecondAttempt();
      await button('Save').waitFor({ state: 'detached' });
      expect(await stored(`${bucket}/sums`)).toBe('{"sum":98765432109876.5430}');
    });

    it('end with the tab only if the reader agrees, and only text that was typed is worth the question', async () => {
      for (const key of ['first', 'second']) await ask(`/v1/kv/${bucket}/${key}`, 'PUT', 'as it was');
      const questions: string[] = [];
      const answer = async (dialog: Dialog): Promise<void> => {
        questions.push(dialog.type());
        await dialog.dismiss();
      };
      page.on('dialog', answer);
      try {
        await open('first');
        await button('Edit').click();
        await page.reload();
        expect(questions).toEqual([]);
        await value().fill('typed');
        await page.getByRole('link', { name: 'second' }).click();
        await button('Edit').click();
        // A browser does not tell the page whether this or the end of the tab is to come.
        await page.evaluate('location.reload()');
        await expect.poll(() => questions).toEqual(['beforeunload']);
        await page.getByRole('status').getByRole('link', { name: 'first' }).click();
        // The page shows the other key's form until it has handled the new address.
        await expect.poll(() => value().inputValue()).toBe('typed');
        await button('Cancel').click();
        await page.reload();
        expect(questions).toHaveLength(1);
      } finally {
        page.off('dialog', answer);
      }
    });

    it('survive a click on another key, the way back and a reload, and ask before they break JSON', async () => {
      await ask(`/v1/kv/${bucket}/json`, 'PUT', '{"id":12345678901234567890,"a":1}', JSON_TYPE);
      await ask(`/v1/kv/${bucket}/other`, 'PUT', 'another value');
      await open('json');
      await button('Edit').click();
      await page.getByRole('link', { name: 'other' }).click();
      await page.getByText('another value').waitFor();
      await page.goBack();
      // Nothing was typed: the value is shown again.
      await button('Edit').click();
      expect(await value().inputValue()).toBe('{\n  "id": 12345678901234567890,\n  "a": 1\n}');
      await value().fill('{"id":');
      await page.getByRole('link', { name: 'other' }).click();
      await page.getByText('another value').waitFor();
      await page.goBack();
      expect(await value().inputValue()).toBe('{"id":');
      await page.reload();
      expect(await value().inputValue()).toBe('{"id":');
      await button('Save').click();
      await button('Continue editing').click();
      expect(await stored(`${bucket}/json`)).toBe('{"id":12345678901234567890,"a":1}');
      await value().fill('{\n  "id": 12345678901234567890,\n  "a": 2\n}');
      await saveAtSecondAttempt();
      await button('Edit').waitFor();
      expect(await stored(`${bucket}/json`)).toBe('{"id":12345678901234567890,"a":2}');
    });
  });

  it.skipIf(!hasFirefox)('work in Firefox', async () => {
    await ask('/v1/kv/fox/json?ttl=1h', 'PUT', '{"id":12345678901234567890,"a":1}', JSON_TYPE);
    await ask('/v1/kv/fox/other', 'PUT', 'another value');
    const before = await ask('/v1/kv/fox/json');
    const firefox = await Firefox.launch();
    const shows = (text: string) =>
      eventually(
        async () => (await firefox.run('return document.body.innerText.includes(arguments[0])', text)) === true,
      );
    const click = async (text: string) => {
      await shows(text);
      await firefox.run(
        `[...document.querySelectorAll('a, button')].find((one) => one.textContent === arguments[0]).click()`,
        text,
      );
    };
    const holds = (text: string) =>
      eventually(async () => (await firefox.run(`return document.querySelector('.editor textarea')?.value`)) === text);
    try {
      await firefox.open(`${cluster.url('n1')}/ui/#/keys?bucket=fox&key=json`);
      await click('Edit');
      await holds('{\n  "id": 12345678901234567890,\n  "a": 1\n}');
      const typed = '{\n  "id": 12345678901234567890,\n  "a": 2\n}';
      await firefox.run(
        `const field = document.querySelector('.editor textarea');
        field.select();
        document.execCommand('insertText', false, arguments[0]);`,
        typed,
      );
      await click('other');
      await shows('another value');
      await firefox.back();
      await holds(typed);
      await firefox.reload();
      await holds(typed);
      await click('Save');
      await eventually(async () => (await stored('fox/json')) === '{"id":12345678901234567890,"a":2}');
      expect(headerOf(await ask('/v1/kv/fox/json'), 'expires')).toBe(headerOf(before, 'expires'));
    } finally {
      await firefox.close();
    }
  });
});
