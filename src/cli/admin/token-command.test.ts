import { afterEach, describe, expect, it } from 'vitest';
import { CannedServer, problem } from '../../../test/support/canned-server.ts';
import { quorate } from '../../../test/support/command-line.ts';

const WEB = { name: 'web', id: '0a1b', read: ['products'], write: ['carts/eu/'], metrics: true, admin: false };
const TOKEN = 'qt_0a1b_secret';
const members = ['up', 'up', 'down'].map((seenAs, index) => ({ id: `n${index + 1}`, state: 'active', seenAs }));

let server: CannedServer | undefined;
afterEach(() => server?.stop());

/** Runs `quorate token` against a node that has the token `web`. */
async function token(...args: readonly string[]) {
  const canned = await CannedServer.start(({ method, target }) => {
    if (target === '/v1/tokens/none') return problem(409, 'conflict', 'Conflict', 'there is no token none');
    if (method === 'DELETE') return { status: 204 };
    if (method === 'POST') return { status: 201, body: JSON.stringify({ ...WEB, token: TOKEN }) };
    const document = target === '/v1/tokens' ? { tokens: [WEB] } : { cluster: 'shop', epoch: 1, members };
    return { status: 200, body: JSON.stringify(document) };
  });
  server = canned;
  const { code, stdout, stderr } = await quorate(['token', ...args, '--url', canned.address]);
  const [first] = canned.requests;
  return { code, text: stdout.toString(), stderr, asked: `${first?.method} ${first?.target} ${first?.body}`.trim() };
}

describe('quorate token', () => {
  it('prints a new token alone, so that it can go where it is needed', async () => {
    const rights = ['--read', 'products', '--write', 'carts/eu/', '--write', 'b', '--metrics'];
    const { code, text, stderr, asked } = await token('add', ...rights, 'web');
    expect([code, text]).toEqual([0, `${TOKEN}\n`]);
    expect(stderr).toMatch(/^quorate: keep the token secret/);
    expect(asked).toBe('POST /v1/tokens {"name":"web","read":["products"],"write":["carts/eu/","b"],"metrics":true}');
  });

  it('lists rights as they are given', async () => {
    const { text } = await token('list');
    expect(text).toBe('NAME  ID    RIGHTS\nweb   0a1b  write carts/eu/, read products, metrics\n');
  });

  it('removes one, and names the nodes that cannot know that', async () => {
    const { code, stderr, asked } = await token('remove', 'web');
    expect([code, asked]).toEqual([0, 'DELETE /v1/tokens/web']);
    expect(stderr).toBe('quorate: n3 cannot be reached, and may accept the token until it can\n');
  });

  it('says that there is none', async () => {
    const { code, stderr } = await token('remove', 'none');
    expect([code, stderr]).toEqual([1, 'quorate: Conflict: there is no token none (conflict)\n']);
  });
});
