import https from 'node:https';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CannedAnswer, CannedServer, FACTS, type RecordedRequest } from '../../../test/support/canned-server.ts';
import { certificateAuthority } from '../../platform/system/certificate-authority.ts';
import { QuorateClient } from '../quorate-client.ts';
import { credentialsOf } from './credentials.ts';
import { openStream } from './open-stream.ts';

const TOKEN = 'qt_1_secret';
const authority = certificateAuthority(Buffer.alloc(32, 1));
const { cert: ca } = authority;
const hour = 3_600_000;
const certificate = authority.issue('n', ['127.0.0.1'], { fromMs: Date.now() - hour, untilMs: Date.now() + hour });

const servers: CannedServer[] = [];
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.stop()));
});

async function aNode(response: (request: RecordedRequest) => CannedAnswer): Promise<CannedServer> {
  const server = await CannedServer.start(response, certificate);
  servers.push(server);
  return server;
}

const SERVED: CannedAnswer = { status: 204, headers: FACTS };
const tokens = ({ requests }: CannedServer): unknown => [
  ...new Set(requests.map(({ headers }) => headers.authorization)),
];

describe('a client with a token and authorities', () => {
  it('uses HTTPS, also where the URL does not say so, and sends the token with every request', async () => {
    const node = await aNode(() => SERVED);
    for (const url of [node.address, `https://${node.address}`]) {
      for (const trusted of [ca, Buffer.from(ca)])
        await new QuorateClient([url], { token: TOKEN, ca: trusted }).put('b', 'k', 'v');
    }
    expect(node.requests.filter(({ method }) => method === 'PUT')).toHaveLength(4);
    expect(tokens(node)).toEqual([`Bearer ${TOKEN}`]);
  });

  it('trusts its own authorities, and no others, in a program that replaces the agent of each request', async () => {
    const node = await aNode(() => SERVED);
    const agent = new https.Agent({ keepAlive: true });
    const { request } = https;
    const replaced = vi.spyOn(https, 'request').mockImplementation((options) => request({ ...Object(options), agent }));
    onTestFinished(() => replaced.mockRestore());
    await new QuorateClient([node.address], { ca }).put('b', 'k', 'v');
    const other = new QuorateClient([node.address], { ca: certificateAuthority(Buffer.alloc(32, 2)).cert });
    await expect(other.put('b', 'k', 'v')).rejects.toThrow('the client does not trust its certificate');
  });

  it('sends them to the members that the ring names, too', async () => {
    const members: object[] = [];
    const documents: Readonly<Record<string, object>> = {
      '/v1/cluster': { cluster: 'c', epoch: 17, members },
      '/v1/cluster/ring': { epoch: 17, partitions: [{ partition: 0, owners: ['n2'], next: null }] },
    };
    const response = ({ target }: RecordedRequest): CannedAnswer => {
      const document = documents[target];
      return document === undefined ? SERVED : { status: 200, body: JSON.stringify(document) };
    };
    const [named, owner] = [await aNode(response), await aNode(response)];
    for (const [i, { address }] of [named, owner].entries())
      members.push({ id: `n${i + 1}`, host: '127.0.0.1', http: Number(address.split(':')[1]) });
    const client = new QuorateClient([named.address], { ringAware: true, token: TOKEN, ca });
    while (owner.requests.length === 0) await client.put('b', 'k', 'v');
    expect([tokens(named), tokens(owner)]).toEqual([[`Bearer ${TOKEN}`], [`Bearer ${TOKEN}`]]);
  });

  it('sends nothing to a node that it does not trust, and says why', async () => {
    const node = await aNode(() => SERVED);
    const other = certificateAuthority(Buffer.alloc(32, 2)).cert;
    for (const options of [{ token: TOKEN, ca: other }, { token: TOKEN }]) {
      const error: unknown = await new QuorateClient([node.address], options)
        .put('b', 'k', 'v')
        .catch((cause) => cause);
      expect(error).toMatchObject({ code: 'unreachable', outcome: 'not_applied' });
      expect(String(error)).toContain('the client does not trust its certificate');
    }
    expect(node.requests).toEqual([]);
  });

  it('trusts a node by its own certificate, whatever names that has, and by no other', async () => {
    const issue = () =>
      authority.issue('n', ['store.example'], { fromMs: Date.now() - hour, untilMs: Date.now() + hour });
    const [own, other] = [issue(), issue()];
    const node = await CannedServer.start(() => SERVED, own);
    servers.push(node);
    await new QuorateClient([node.address], { token: TOKEN, ca: own.cert }).put('b', 'k', 'v');
    const asked = node.requests.length;
    for (const [wrong, reason] of [
      [other.cert, 'does not trust its certificate'],
      [ca, 'Use a name that its certificate has'],
    ] as const)
      await expect(new QuorateClient([node.address], { token: TOKEN, ca: wrong }).put('b', 'k', 'v')).rejects.toThrow(
        reason,
      );
    expect(node.requests).toHaveLength(asked);
  });

  it('reads streams with them', async () => {
    const node = await aNode(() => ({ status: 200, body: 'all' }));
    const credentials = credentialsOf({ token: TOKEN, ca });
    const { body } = await openStream(
      `https://${node.address}`,
      '/v1/backup',
      new AbortController().signal,
      credentials,
    );
    const chunks: Uint8Array[] = [];
    for await (const chunk of body) chunks.push(chunk);
    expect([Buffer.concat(chunks).toString(), tokens(node)]).toEqual(['all', [`Bearer ${TOKEN}`]]);
  });
});

it.each([
  [{ token: 'qt_1_secret\n' }, /^Bad option: token: expected the text that/],
  [{ ca: 'ca.pem' }, /^Bad option: ca: expected certificates as PEM/],
  [{ ca: ca.replace('MII', 'MIX') }, /^Bad option: ca: expected certificates as PEM/],
])('what is no token or certificate is refused, and not repeated: %j', (options, message) => {
  const make = (): unknown => new QuorateClient(['a:1'], options);
  expect(make).toThrow(message);
  expect(make).not.toThrow(/secret|ca\.pem/);
});
