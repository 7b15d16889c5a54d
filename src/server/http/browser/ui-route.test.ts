import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { readUiFiles } from './ui-files.ts';

const HTML = ['Accept: text/html,application/xhtml+xml;q=0.9'];
const folder = mkdtempSync(join(tmpdir(), 'quorate-page-'));
const state = () => ({ isClosed: true, tokens: [] });

let http: TestServer;
let closed: TestServer;
beforeAll(async () => {
  writeFileSync(join(folder, 'index.html'), '<title>the page</title>');
  writeFileSync(join(folder, 'page.js'), 'run()');
  writeFileSync(join(folder, 'secret.txt'), 'secret');
  const ui = readUiFiles(pathToFileURL(`${folder}/`));
  http = await startHttp(undefined, {}, { page: ui });
  closed = await startHttp(undefined, {}, { page: ui, access: { operatorTokens: [], state } });
});
afterAll(async () => {
  await Promise.all([http.server.close(), closed.server.close()]);
  rmSync(folder, { recursive: true });
});

describe('the own page of a node', () => {
  it('needs no token, though all data does', async () => {
    for (const { request: ask } of [http, closed]) {
      expect(await ask('GET', '/ui/', HTML)).toMatchObject({ status: 200, text: '<title>the page</title>' });
      expect(await ask('GET', '/ui/page.js')).toMatchObject({ status: 200, text: 'run()' });
    }
    expect((await closed.request('GET', '/v1/cluster')).status).toBe(401);
  });

  it('runs only its own files, and stays out of frames', async () => {
    const { headers } = await closed.request('GET', '/ui/');
    expect(headers['content-security-policy']).toMatch(/^default-src 'none'; script-src 'self';/);
    expect(headers['content-security-policy']).toContain("frame-ancestors 'none'");
    expect(headers['content-security-policy']).not.toMatch(/unsafe|sandbox/);
    expect(headers).toMatchObject({
      'content-type': 'text/html; charset=utf-8',
      'x-content-type-options': 'nosniff',
      'x-frame-options': 'DENY',
      'referrer-policy': 'no-referrer',
    });
  });

  it('is sent again only if it has changed', async () => {
    const { headers } = await http.request('GET', '/ui/page.js');
    const again = await http.request('GET', '/ui/page.js', [`If-None-Match: ${headers.etag}`]);
    expect(again).toMatchObject({ status: 304, text: '' });
    expect((await http.request('GET', '/ui/', [`If-None-Match: ${headers.etag}`])).status).toBe(200);
  });

  it.each([
    ...['/ui/secret.txt', '/ui/../secret.txt', '/ui/%2e%2e/secret.txt', '/ui/..%2fsecret.txt', '/ui//page.js'],
    ...['/ui/./page.js', '/ui/page.js/', '/ui/page.css', '/ui/index.html', '/UI/', '/ui/__proto__'],
  ])('has no file at %s', async (path) => {
    expect(await http.request('GET', path)).toMatchObject({
      status: 404,
      headers: { 'content-type': expect.stringContaining('problem') },
    });
  });

  it('is linked from / for browsers, and other clients get what they always got', async () => {
    expect(await http.request('GET', '/', HTML)).toMatchObject({
      status: 200,
      text: expect.stringContaining('<a href="ui/">'),
    });
    for (const headers of [[], ['Accept: */*'], ['Accept: application/json']])
      expect((await http.request('GET', '/', headers)).json()).toMatchObject({ status: 404, code: 'not-found' });
    expect((await http.request('POST', '/', HTML)).status).toBe(404);
  });

  it('is found without its last slash', async () => {
    expect(await http.request('GET', '/ui')).toMatchObject({ status: 308, headers: { location: 'ui/' } });
  });
});

it('is missing where it was not built', async () => {
  expect(readUiFiles(pathToFileURL(`${folder}/nowhere/`)).size).toBe(0);
  const { server, request: ask } = await startHttp();
  expect((await ask('GET', '/ui/', HTML)).status).toBe(404);
  expect((await ask('GET', '/', HTML)).status).toBe(404);
  await server.close();
});
