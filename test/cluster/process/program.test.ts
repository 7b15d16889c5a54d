import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { loadConfig } from '../../../src/platform/config/load-config.ts';
import { type CannedAnswer, CannedServer, closedAddress, FACTS, problem } from '../../support/canned-server.ts';
import { Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';

let server: CannedServer | undefined;
afterEach(() => server?.stop());

/** Runs the command against a node that always sends this response. */
async function against(response: CannedAnswer, args: readonly string[], input?: string | Uint8Array) {
  const canned = await CannedServer.start(() => response);
  server = canned;
  const { code, stdout, stderr } = await quorate([...args, '--url', canned.address], input);
  return {
    code,
    stdout,
    text: stdout.toString('utf8'),
    stderr,
    request: canned.requests[0],
    requests: canned.requests,
  };
}

const VALUE = { ...FACTS, 'content-type': 'text/plain', 'quorate-meta-by': 'ann' };

describe('quorate touch', () => {
  it('sends the new expiry alone', async () => {
    const { code, request } = await against({ status: 204, headers: FACTS }, ['touch', 'b', 'k', '--ttl', '30m']);
    expect([code, request]).toMatchObject([0, { method: 'PATCH', target: '/v1/kv/b/k?ttl=30m', body: '' }]);
  });

  it('exits with 3 if the key does not exist', async () => {
    const missing = problem(404, 'not-found', 'Not found', 'the key does not exist', { epoch: 17 });
    const result = await against(missing, ['touch', 'b', 'k', '--expires', 'never']);
    expect(result).toMatchObject({ code: 3, stderr: expect.stringContaining('b/k does not exist') });
  });
});

describe('quorate get', () => {
  it('prints the value byte by byte and nothing else', async () => {
    const bytes = Uint8Array.of(0, 10, 255, 13);
    const result = await against({ status: 200, headers: FACTS, body: bytes }, [
      'get',
      'carts',
      '42',
      '--r',
      '2',
      '--timeout',
      '20s',
    ]);
    expect(result).toMatchObject({ code: 0, stderr: '', request: { target: '/v1/kv/carts/42?r=2&timeout=20000ms' } });
    expect([...result.stdout]).toEqual([...bytes]);
  });

  it('shows the context on stderr when asked', async () => {
    const result = await against({ status: 200, headers: FACTS, body: 'v' }, ['get', 'b', 'k', '--show-context']);
    expect(result).toMatchObject({ code: 0, text: 'v', stderr: 'quorate: context: AbC_-1\n' });
  });

  it('prints one JSON document with --json', async () => {
    const { text } = await against({ status: 200, headers: VALUE, body: 'é' }, [
      'get',
      'b',
      'k',
      '--json',
      '--pr',
      '1',
      '--dot',
      'd1',
    ]);
    expect(JSON.parse(text)).toEqual({
      kind: 'value',
      value: 'é',
      contentType: 'text/plain',
      meta: { by: 'ann' },
      context: 'AbC_-1',
      quorum: 'r=2/2; owners=2; fallbacks=0; hedged=0',
      epoch: 17,
      node: 'n2',
    });
  });

  it('prints bytes that are no UTF-8 as base64 with --json', async () => {
    const { text } = await against({ status: 200, headers: VALUE, body: Uint8Array.of(255) }, [
      'get',
      'b',
      'k',
      '--json',
    ]);
    expect(JSON.parse(text)).toMatchObject({ valueBase64: '/w==' });
  });

  it('of nothing: exit code 3, nothing on stdout', async () => {
    const result = await against(problem(404, 'not-found', 'Not found', 'the key has no value'), ['get', 'carts', 'x']);
    expect(result).toMatchObject({ code: 3, text: '', stderr: 'quorate: carts/x does not exist\n' });
  });

  it('of siblings: exit code 4, all of them as JSON on stdout with the context that replaces them', async () => {
    const siblings = [
      { dot: 'd1', contentType: 'text/plain', value: 'a', lastModified: '2026-11-20T00:00:00Z', meta: {} },
      { dot: 'd2', contentType: 'image/png', valueBase64: 'AP8=', lastModified: '2026-11-20T00:00:00Z', meta: {} },
    ];
    const response = {
      status: 300,
      headers: { ...FACTS, 'content-type': 'application/json' },
      body: JSON.stringify({ siblings }),
    };
    const result = await against(response, ['get', 'b', 'k']);
    expect(result).toMatchObject({ code: 4, stderr: '' });
    expect(JSON.parse(result.text)).toMatchObject({ siblings, context: 'AbC_-1' });
  });

  it.each(['quorum-not-met', 'quorum-impossible', 'deadline-exceeded'])(
    '%s: exit code 5 and one clear line',
    async (code) => {
      const result = await against(problem(504, code, 'Too few answers', '1 of 2 replicas answered'), [
        'get',
        'b',
        'k',
      ]);
      const advice = code === 'deadline-exceeded' ? '' : '. Check the nodes with `quorate status`';
      expect(result).toMatchObject({
        code: 5,
        text: '',
        stderr: `quorate: Too few answers: 1 of 2 replicas answered (${code})${advice}\n`,
      });
    },
  );
});

describe('quorate put', () => {
  it('writes VALUE and says nothing', async () => {
    const result = await against({ status: 204, headers: FACTS }, [
      'put',
      'carts',
      'a/b',
      'hello',
      '--w',
      'all',
      '--pw',
      '1',
      '--sloppy',
      'false',
      '--context',
      'OLD',
      '--content-type',
      'text/plain',
      '--meta',
      'By=ann',
      '--meta',
      'x=1=2',
    ]);
    expect(result).toMatchObject({ code: 0, text: '', stderr: '' });
    expect(result.request).toMatchObject({
      method: 'PUT',
      target: '/v1/kv/carts/a/b?w=all&pw=1&sloppy=false',
      body: 'hello',
      headers: {
        'causal-context': 'OLD',
        'content-type': 'text/plain',
        'quorate-meta-by': 'ann',
        'quorate-meta-x': '1=2',
      },
    });
  });

  it.each([
    ['put b k v', '/v1/kv/b/k?ttl=30m'],
    ['counter b k --increment 2', '/v1/types/counter/b/k?ttl=30m&returnvalue=true'],
  ])('%s takes how long it lives, and its name', async (command, target) => {
    const options = ['--ttl', '30m', '--idempotency-key', 'order 7'];
    const { request } = await against({ status: 204, headers: FACTS }, [...command.split(' '), ...options]);
    expect(request).toMatchObject({ target, headers: { 'idempotency-key': 'order 7' } });
  });

  it('reads stdin when VALUE is left out', async () => {
    const { code, request } = await against({ status: 204, headers: FACTS }, ['put', 'b', 'k'], 'from stdin\n');
    expect([code, request?.body]).toEqual([0, 'from stdin\n']);
  });

  it('writes an empty VALUE that was given', async () => {
    const { code, request } = await against({ status: 204, headers: FACTS }, ['put', 'b', 'k', ''], 'not this');
    expect([code, request?.body]).toEqual([0, '']);
  });

  it('prints the new context with --json', async () => {
    const { text } = await against({ status: 204, headers: FACTS }, ['put', 'b', 'k', 'v', '--json']);
    expect(JSON.parse(text)).toMatchObject({ context: 'AbC_-1', epoch: 17, node: 'n2' });
  });

  it('that missed its quorum says what became of the write, exit code 5', async () => {
    const missed = problem(504, 'quorum-not-met', 'Write quorum not met', '1 of 2 required', { outcome: 'unknown' });
    const result = await against(missed, ['put', 'b', 'k', 'v']);
    expect(result).toMatchObject({
      code: 5,
      stderr:
        'quorate: Write quorum not met: 1 of 2 required (quorum-not-met), outcome unknown. Check the nodes with `quorate status`\n',
    });
  });
});

describe('quorate delete and list', () => {
  it('delete succeeds silently', async () => {
    const result = await against({ status: 204, headers: FACTS }, ['delete', 'b', 'k', '--w', 'one', '--show-context']);
    expect(result).toMatchObject({ code: 0, text: '', request: { method: 'DELETE', target: '/v1/kv/b/k?w=one' } });
    expect(result.stderr).toBe('quorate: context: AbC_-1\n');
  });

  it('list prints keys one a line, as many as asked for, page by page', async () => {
    const listing = { keys: ['a', 'b\x1b'], cursor: 'x', complete: true };
    const args = ['list', 'carts', '--prefix', 'a', '--limit', '4'];
    const result = await against({ status: 200, body: JSON.stringify(listing) }, args);
    expect(result).toMatchObject({ code: 0, text: 'a\nb\x1b\na\nb\x1b\n', stderr: '' });
    const first = '/v1/kv/carts?prefix=a';
    expect(result.requests.map(({ target }) => target)).toEqual([`${first}&limit=4`, `${first}&cursor=x&limit=2`]);
  });

  it('list prints documents with --values', async () => {
    const item = {
      ...{ key: 'a', context: 'abc' },
      siblings: [{ dot: '1.2.3', contentType: 'text/plain', lastModified: '2026', meta: {}, value: 'v' }],
    };
    const listing = { items: [item], cursor: null, complete: true };
    const { text } = await against({ status: 200, body: JSON.stringify(listing) }, ['list', 'carts', '--values']);
    expect(JSON.parse(text)).toEqual(item);
  });

  it('list takes --r, and warns if it had fewer owners than it tried for', async () => {
    const response = {
      status: 200,
      body: JSON.stringify({ keys: ['a'], cursor: null, complete: true, degraded: true }),
    };
    expect((await against(response, ['list', 'b', '--r', 'all'])).request?.target).toBe('/v1/kv/b?r=all');
    const stderr = expect.stringContaining('recent writes may be missing');
    expect(await against(response, ['list', 'b'])).toMatchObject({ code: 0, text: 'a\n', stderr });
  });

  it('list says when keys are missing, with exit code 5', async () => {
    const listing = { keys: ['a'], cursor: null, complete: false };
    const result = await against({ status: 200, body: JSON.stringify(listing) }, ['list', 'carts']);
    expect(result).toMatchObject({ code: 5, text: 'a\n' });
    expect(result.stderr).toBe('quorate: keys may be missing: too few owners of some partitions responded\n');
  });
});

describe('quorate ring', () => {
  it('ring shows owners and, while they change, the next ones', async () => {
    const ring = {
      epoch: 3,
      partitions: [
        { partition: 0, owners: ['n1', 'n2'], next: null },
        { partition: 1, owners: ['n2'], next: ['n3'] },
      ],
    };
    const { text } = await against({ status: 200, body: JSON.stringify(ring) }, ['ring']);
    expect(text).toBe('epoch 3\nPARTITION  OWNERS\n0          n1 n2\n1          n2      -> n3\n');
  });

  it('ring with bucket and key shows where the key lives', async () => {
    const place = { epoch: 3, partition: 9, owners: ['n2', 'n3'], preferenceList: ['n2', 'n3', 'n1'] };
    const { text, request } = await against({ status: 200, body: JSON.stringify(place) }, [
      'ring',
      '--bucket',
      'b',
      '--key',
      'a/b',
    ]);
    expect(request?.target).toBe('/v1/cluster/ring?bucket=b&key=a%2Fb');
    expect(text).toBe('epoch            3\npartition        9\nowners           n2 n3\npreference list  n2 n3 n1\n');
  });
});

it.runIf(existsSync('/dev/full'))('output that finds no room on the disk is an error, in one line', async () => {
  server = await CannedServer.start(() => ({ status: 200, headers: FACTS, body: 'v' }));
  const args = ['-c', 'exec "$@" > /dev/full', 'sh', process.execPath, 'dist/src/main.js', 'get', 'b', 'k'];
  const ended = promisify(execFile)('sh', [...args, '--url', server.address]);
  const stderr = 'quorate: cannot write the output: ENOSPC: no space left on device, write\n';
  await expect(ended).rejects.toMatchObject({ code: 1, stderr });
});

it('quorate api takes a path as people type it, with blanks', async () => {
  const { text, request } = await against({ status: 200, body: '{}' }, ['api', '/v1/kv/b?prefix=new york%2B+é']);
  expect([text, request?.target]).toEqual(['{}\n', '/v1/kv/b?prefix=new%20york%2B+%C3%A9']);
});

describe('wrong usage', () => {
  it.each([
    [['get', 'b', 'k', '--r', '0'], /option '--r <level>' argument '0' is invalid/],
    [['get', 'b', 'k', '--sloppy', 'no'], /Expected true or false/],
    [['get', 'b', 'k', '--r', 'qourum'], /Expected a number from 1, one, quorum, all, local_quorum or each_quorum/],
    [['put', 'b', 'k', 'v', '--timeout', '2'], /Expected 1ms\.\.1m/],
    [['put', 'b', 'k', 'v', '--timeout', '61s'], /Expected 1ms\.\.1m/],
    [['put', 'b', 'k', 'v', '--meta', 'nothing'], /Expected NAME=VALUE/],
    [['put', 'b', 'k', 'v', '--ttl', '10'], /Expected a time from 1s to 3650d/],
    [['delete', 'b', '--prefix', 'k', '--idempotency-key', 'n'], /--idempotency-key works for one key/],
    [['delete', 'b', '--prefix', 'k', '--json'], /--json works for one key/],
    [['counter', 'b', 'k', '--increment', '1.5'], /Expected a whole number/],
    [['counter', 'b', 'k', '--ttl', '1h'], /--w, --ttl, --expires and --idempotency-key apply only to changes/],
    [['counter', 'b', 'k', '--w', 'all'], /--w, --ttl, --expires and --idempotency-key apply only to changes/],
    [['load', 'a bucket'], /Bad bucket/],
    [['map', 'b', 'k', '--update', '[1]'], /Expected a JSON object/],
    [['get', 'b', 'k', '--contxt', 'x'], /unknown option '--contxt'/],
    [['get', 'b'], /missing required argument 'key'/],
    [['get', 'b', 'k', 'extra'], /too many arguments/],
    [['frobnicate'], /unknown command 'frobnicate'/],
    [['get', 'b', 'a/../k'], /Bad key/],
    [['get', 'b b', 'k'], /Bad bucket/],
    [['get', 'b', 'k', '--url', 'ftp://h'], /Bad URL/],
    [['ring', '--bucket', 'b'], /--bucket and --key must be used together/],
    [['start', '--log-level', 'loud'], /Allowed choices are debug, info, warn, error/],
    [['join'], /missing required argument 'id'/],
    [['replace', '--dead', 'n3'], /required option '--with <id>' not specified/],
    [['weight', 'n1', '1.5'], /Expected a whole number/],
    [['replication', '--n', 'three'], /Expected a whole number from 1/],
  ])('%j: exit code 2 and one line', async (args, line) => {
    const { code, stdout, stderr } = await quorate(args);
    expect({ code, stdout: stdout.toString() }).toEqual({ code: 2, stdout: '' });
    expect(stderr).toMatch(line);
    expect(stderr.trim().split('\n')).toHaveLength(1);
    expect(stderr).toMatch(/^quorate: /);
  });

  it('leaves no command of its help outside a group', async () => {
    const help = (await quorate(['--help'])).stdout.toString();
    expect(help).toMatch(/^ {2}start /m);
    // Commander lists commands without a group under this heading.
    expect(help).not.toContain('Commands:');
  });

  it('asks for help without being an error', async () => {
    const { code, stdout } = await quorate(['--help']);
    expect(code).toBe(0);
    expect(stdout.toString()).toMatch(/Usage: quorate/);
    expect((await quorate(['--version'])).stdout.toString()).toMatch(/^\d+\.\d+\.\d+\n$/);
  });
});

describe('quorate init', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-init-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  const init = (...args: readonly string[]) => new Program('src/main.js', ['init', ...args], {}, folder).finish();

  it('writes a cluster.yaml that is sound, and says what to do next', async () => {
    const { code, stderr } = await init();
    expect(code).toBe(0);
    expect(stderr).toMatch(/^quorate: wrote cluster\.yaml: .*`(npx )?quorate start`\n$/);
    expect(loadConfig(join(folder, 'cluster.yaml')).nodes[0]).toMatchObject({ data: join(folder, 'data/n1') });
    expect((await init('other.yaml')).stderr).toContain('quorate start --config other.yaml`');
  });

  it('gives each machine as many processes as it is told to, also a machine that is named twice', async () => {
    const file = join(folder, 'machines', 'cluster.yaml');
    mkdirSync(dirname(file));
    const { code } = await init(file, '--hosts', '10.0.0.1,10.0.0.2,10.0.0.1', '--processes', '8');
    expect(code).toBe(0);
    const { nodes, replication } = loadConfig(file);
    expect(nodes).toHaveLength(24);
    expect(nodes.at(-1)).toMatchObject({ id: 'n3.8', http: 8098, rpc: 9097, group: { id: 'n3', http: 8090 } });
    expect(replication.n).toBe(3);
    expect((await init('none.yaml', '--processes', '8')).stderr).toBe('quorate: --processes needs --hosts\n');
  });

  it('never overwrites a file', async () => {
    writeFileSync(join(folder, 'mine.yaml'), 'mine');
    const { code, stderr } = await init('mine.yaml');
    expect({ code, stderr }).toEqual({ code: 1, stderr: 'quorate: mine.yaml exists already: nothing was written\n' });
    expect(readFileSync(join(folder, 'mine.yaml'), 'utf8')).toBe('mine');
  });

  it('names a file that it cannot write', async () => {
    const { code, stderr } = await init('none/cluster.yaml');
    expect({ code, stderr }).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('cannot write none/cluster.yaml'),
    });
  });
});

describe('a node that cannot be reached', () => {
  it('exit code 1 and one line that names it', async () => {
    const address = await closedAddress();
    const { code, stderr } = await quorate(['get', 'b', 'k', '--url', `http://${address}`]);
    expect({ code, stderr }).toEqual({
      code: 1,
      stderr: `quorate: Cannot connect: http://${address} (ECONNREFUSED) (unreachable)\n`,
    });
  });
});

it('a closed cluster that is asked without its file: the command says how to name it', async () => {
  const rejected = problem(400, 'https-required', 'HTTPS is required', 'the cluster is encrypted');
  const { code, stderr } = await against(rejected, ['ring']);
  expect([code, stderr.split('\n')[1]]).toEqual([1, expect.stringMatching(/cluster\.yaml .* --config$/)]);
});
