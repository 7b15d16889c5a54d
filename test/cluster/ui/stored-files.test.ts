/** What a browser does with a stored value whose address it opens. */
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hasBrowser, launchBrowser } from '../../support/browser.ts';
import { startHttp, type TestServer } from '../../support/http-server.ts';

/** A second of silence. */
const WAV = Buffer.concat([
  Buffer.from('52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000', 'hex'),
  Buffer.alloc(8000, 128),
]);
const SCRIPT = '<script xmlns="http://www.w3.org/1999/xhtml">console.log("ran")</script>';

describe.skipIf(!hasBrowser)('a stored', () => {
  let browser: Browser;
  let http: TestServer;

  beforeAll(async () => {
    [browser, http] = await Promise.all([launchBrowser(), startHttp()]);
  });
  afterAll(() => Promise.all([browser.close(), http.server.close()]));

  async function stored(type: string, value: Buffer | string): Promise<string> {
    const path = `/v1/kv/files/${crypto.randomUUID()}`;
    await http.request('PUT', path, [`Content-Type: ${type}`], value);
    return `http://127.0.0.1:${http.port}${path}`;
  }

  it('sound plays, also from the cache', async () => {
    const [page, url] = [await browser.newPage(), await stored('audio/wav', WAV)];
    for (let visit = 0; visit < 2; visit++) {
      await page.goto(url);
      await expect.poll(() => page.evaluate('document.querySelector("video")?.duration')).toBe(1);
    }
  });

  it.each(['text/html', 'image/svg+xml', 'audio/wav, text/html'])('%s runs no script', async (type) => {
    const page = await browser.newPage();
    const said: string[] = [];
    page.on('console', (message) => said.push(message.text()));
    await page.goto(await stored(type, SCRIPT));
    expect(said).not.toContain('ran');
  });
});
