/** What pages can do in a real browser, if one is installed: `chromium` on the path. */
import { execFile, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../support/http-server.ts';

const isThere = spawnSync('chromium', ['--version']).status === 0;
const OPERATOR = 'qt_operator_0123456789012345678901234567890123456789012';
/** Reads another key with the credentials of whoever opens the page, and shows it. */
const PAGE = `<p>a stored page</p><script>
  fetch(location.origin + '/v1/kv/b/other').then((answer) => answer.text()).then((text) => { document.body.append(text) })
</script>`;

/** Writes a key and shows the response, as the web UI would. */
const WRITER = `<p>a page that writes</p><script>
  fetch('/v1/kv/b/written', { method: 'PUT', body: location.host }).then(async (answer) => { document.body.append(answer.status + await answer.text()) })
</script>`;

let open: TestServer;
let closed: TestServer;
let profile: string;
beforeAll(async () => {
  profile = await mkdtemp(join(tmpdir(), 'quorate-browser-'));
  open = await startHttp();
  const state = () => ({ isClosed: true, tokens: [] });
  closed = await startHttp(undefined, {}, { access: { operatorTokens: [OPERATOR], state } });
  const operator = `Authorization: Bearer ${OPERATOR}`;
  for (const { request: ask } of [open, closed]) {
    await ask('PUT', '/v1/kv/b/other', [operator], 'the value of another key');
    await ask('PUT', '/v1/kv/b/page', [operator, 'Content-Type: text/html'], PAGE);
  }
});
afterAll(async () => {
  await Promise.all([open.server.close(), closed.server.close()]);
  await rm(profile, { recursive: true, force: true });
});

/** Opens the page, runs its scripts, and returns what is shown. Every hostname resolves to this machine. */
async function show(url: string): Promise<string> {
  const quiet = ['background-networking', 'component-update', 'sync', 'gpu', 'quic'].map((name) => `--disable-${name}`);
  const options = [
    '--headless',
    '--no-first-run',
    ...quiet,
    `--user-data-dir=${profile}`,
    '--virtual-time-budget=5000',
  ];
  if (process.getuid?.() === 0) options.push('--no-sandbox');
  const { stdout } = await promisify(execFile)('chromium', [
    ...options,
    '--host-resolver-rules=MAP * 127.0.0.1',
    '--dump-dom',
    url,
  ]);
  return stdout;
}

describe.skipIf(!isThere)('a page that is stored in the cluster', () => {
  test('reads nothing where nobody needs a token', async () => {
    const shown = await show(`http://localhost:${open.port}/v1/kv/b/page`);
    expect(shown).toContain('a stored page');
    expect(shown).not.toContain('the value of another key');
  });

  test('reads nothing with the token of whoever opens it', async () => {
    const shown = await show(`http://anybody:${OPERATOR}@localhost:${closed.port}/v1/kv/b/page`);
    expect(shown).toContain('a stored page');
    expect(shown).not.toContain('the value of another key');
  });
});

test.skipIf(!isThere)('a browser reads nothing at a name that is pointed at the node', async () => {
  const shown = await show(`http://evil.example:${open.port}/v1/kv/b/other`);
  expect(shown).toContain('forbidden-host');
  expect(shown).not.toContain('the value of another key');
});

describe.skipIf(!isThere)('behind a proxy that puts the name of the node in place of its own, as nginx does', () => {
  let proxy: Server;
  beforeAll(async () => {
    proxy = createServer((incoming, outgoing) => {
      const { method, url, headers } = incoming;
      if (url === '/writer') return void outgoing.setHeader('Content-Type', 'text/html').end(WRITER);
      const options = { port: open.port, method, path: url, headers: { ...headers, host: `127.0.0.1:${open.port}` } };
      const passed = request(options, (response) => {
        outgoing.writeHead(response.statusCode ?? 502, response.headers);
        response.pipe(outgoing);
      });
      incoming.pipe(passed);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
  });
  afterAll(() => proxy.close());
  const showBehind = (host: string) => show(`http://${host}:${(proxy.address() as AddressInfo).port}/writer`);

  test('a page writes where its browser vouches for the name', async () => {
    expect(await showBehind('localhost')).toContain('204');
  });

  test('a page at a name that may be pointed at the proxy does not, and learns what to set', async () => {
    const shown = await showBehind('evil.example');
    expect(shown).toContain('a page that writes');
    expect(shown).toContain('forbidden-origin');
    expect(shown).toContain('proxy_set_header Host $http_host;');
  });
});
