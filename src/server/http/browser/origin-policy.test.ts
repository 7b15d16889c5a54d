import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';

const BROWSER = 'User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0';
const APP = 'https://app.example';
const hosts = ['n1', 'Store.example'];
let http: TestServer;
let strict: TestServer;
beforeAll(async () => {
  http = await startHttp(undefined, {}, { hosts, origins: [APP] });
  strict = await startHttp(undefined, {}, { hosts, strictHosts: true, origins: [APP] });
});
afterAll(() => Promise.all([http.server.close(), strict.server.close()]));

/** The code of the error; undefined if the request is served. */
async function rejection(headers: readonly string[], { raw } = http): Promise<string | undefined> {
  const responses = await raw(`GET /v1/cluster HTTP/1.1\r\nConnection: close\r\n${headers.join('\r\n')}\r\n\r\n`);
  const [{ status, code }] = responses.map((response) => response.json()) as [{ status?: number; code?: string }];
  expect([responses[0]?.status, status]).toEqual(code === undefined ? [200, undefined] : [403, 403]);
  return code;
}

const OWN = [
  'n1:8081',
  'N1',
  'store.example',
  '10.0.0.7:8081',
  '[fd00::7]:8081',
  '127.0.0.1',
  'localhost:8081',
  'localhost.',
  'app.localhost.:8081',
];
const FOREIGN = [
  'evil.example:8081',
  'n1.evil.example',
  'localhost.evil.example',
  'evillocalhost.',
  '10.0.0.7.evil.example',
  '[n1]',
  'n2',
];

describe('a page whose name is pointed at the node', () => {
  test.each(FOREIGN)('reads nothing at %s', async (host) => {
    expect(await rejection([`Host: ${host}`, BROWSER])).toBe('forbidden-host');
    expect(await rejection([`Host: ${host}`, 'Accept-Language: de,en;q=0.5'])).toBe('forbidden-host');
  });

  test('cannot pass for a page of the node', async () => {
    expect(await rejection(['Host: evil.example:8081', 'Origin: http://evil.example:8081'])).toBe('forbidden-origin');
    expect(await rejection(['Host: evil.example:8081', 'Origin: http://evil.example:8081', BROWSER])).toBe(
      'forbidden-host',
    );
  });
});

test.each(OWN)('a browser is served at %s, and so are pages that the node has sent', async (host) => {
  expect(await rejection([`Host: ${host}`, BROWSER, 'Accept-Language: en'])).toBeUndefined();
  for (const scheme of ['http', 'https'])
    expect(await rejection([`Host: ${host}`, BROWSER, `Origin: ${scheme}://${host}`])).toBeUndefined();
  expect(await rejection([`Host: ${host}`, BROWSER, 'Origin: http://10.0.0.7:80'])).toBe('forbidden-origin');
});

test('a page of an origin that is listed reaches the node at any name', async () => {
  expect(await rejection(['Host: balancer.example', BROWSER, `Origin: ${APP}`])).toBeUndefined();
});

describe('behind a proxy that names another Host', () => {
  const proxied = (host: string, site: string, origin = 'https://shop.example') => [
    ...[`Host: ${host}`, BROWSER, `Origin: ${origin}`, `Sec-Fetch-Site: ${site}`],
  ];

  test('a page that its browser knows as that of the node is served', async () => {
    for (const host of ['127.0.0.1:8081', 'upstream', 'shop.example'])
      expect(await rejection(proxied(host, 'same-origin'))).toBeUndefined();
    expect(await rejection(['Host: upstream', BROWSER, 'Sec-Fetch-Site: none'])).toBeUndefined();
    expect(await rejection(proxied('upstream', 'same-origin'), strict)).toBe('forbidden-host');
  });

  test.each(['same-site', 'cross-site', 'none', 'same-origin,cross-site'])('no %s page is', async (site) => {
    expect(await rejection(proxied('127.0.0.1:8081', site))).toBe('forbidden-origin');
  });

  test('a page without encryption is refused, and says what to set', async () => {
    expect((await http.request('GET', '/v1/cluster', ['Origin: http://shop.example'])).json()).toMatchObject({
      code: 'forbidden-origin',
      detail: expect.stringContaining('proxy_set_header Host $http_host;'),
    });
  });

  test('the files of the page are sent, so that it can show the reason', async () => {
    const responses = await http.raw(
      'GET /ui/page.js HTTP/1.1\r\nHost: shop.example\r\nOrigin: http://other.example\r\nConnection: close\r\n\r\n',
    );
    // This node has no web UI.
    expect(responses[0]?.json()).toMatchObject({ status: 404 });
    expect(responses[0]?.headers).not.toHaveProperty('access-control-allow-origin');
  });
});

test.each([
  ['curl', 'User-Agent: curl/8.5.0'],
  ["Node's fetch", 'User-Agent: node\r\nAccept-Language: *\r\nSec-Fetch-Mode: cors'],
  ['PowerShell', 'User-Agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1'],
  [
    'Alamofire',
    'User-Agent: App/1.0 (org.app; build:1; iOS 18.0.0) Alamofire/5.10\r\nAccept-Language: en;q=1.0, de;q=0.9',
  ],
  ['URLSession', 'User-Agent: App/1 CFNetwork/1568.100.1 Darwin/24.0.0\r\nAccept-Language: en-US,en;q=0.9'],
  ['a program that does not say what it is', 'Accept: */*'],
])('%s reaches the node at any name, unless the setting is strict', async (_, headers) => {
  for (const host of FOREIGN) {
    expect(await rejection([`Host: ${host}`, headers])).toBeUndefined();
    expect(await rejection([`Host: ${host}`, headers], strict)).toBe('forbidden-host');
  }
  for (const host of OWN) expect(await rejection([`Host: ${host}`, headers], strict)).toBeUndefined();
});
