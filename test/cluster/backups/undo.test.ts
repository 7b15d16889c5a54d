/** A continuous backup of three real nodes, and what can be had back from it. */
import { cpSync, existsSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { TestClient } from '../../support/redis-server.ts';
import { KIND_BUCKETS, writeEveryKind } from '../support/every-kind-of-value.ts';
import { Follower, moment } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { withClockAhead } from '../support/wrong-clock.ts';

let cluster: RealCluster;
let client: QuorateClient;
let redis: TestClient;
let follower: Follower;

async function run(...args: readonly string[]) {
  const { code, stdout, stderr } = await quorate(args);
  return { code, stdout: String(stdout), stderr };
}
const live = (...args: readonly string[]) => run(...args, '--url', cluster.url('n1'));
const undo = (bucket: string, since: string, until: string, ...more: readonly string[]) =>
  live('undo', bucket, '--from', follower.folder, '--since', since, '--until', until, ...more);
/** Where the last write wins, the keys must be quiet first. */
const whenQuiet = (command: () => ReturnType<typeof undo>) =>
  eventually(async () => command().then((result) => !result.stderr.includes('clients still write') && result));
const textOf = async (bucket: string, key: string): Promise<string | undefined> => {
  const found = await client.get(bucket, key);
  return found.kind === 'value' ? found.text() : found.kind === 'missing' ? undefined : 'siblings';
};

/** A key that was put back has the same content, but was written anew. */
async function contentOf(bucket: string, prefix: string): Promise<string[]> {
  const lines = (await live('dump', bucket, '--prefix', prefix)).stdout.split('\n').slice(0, -1);
  return lines.map((line) => {
    const { siblings = [], ...fields } = JSON.parse(line);
    const contents = siblings.map(({ dot, lastModified, ...rest }: Record<string, unknown>) => JSON.stringify(rest));
    return JSON.stringify({ ...fields, contents: contents.sort() });
  });
}

async function keysOf(bucket: string, prefix: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of client.keys(bucket, { prefix })) keys.push(key);
  return keys;
}

beforeAll(async () => {
  cluster = await RealCluster.create({ settings: 'partitions: 16' });
  await cluster.start();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  redis = new TestClient(cluster.httpPort('n1'));
  await writeEveryKind(cluster, ['bad/deleted/', 'bad/replaced/']);
  follower = new Follower(cluster).start();
  await follower.covers(cluster.ids);
});
afterAll(async () => {
  redis.close();
  await cluster.remove();
});

describe('after a bad deploy', () => {
  const before = new Map<string, string[]>();
  const dumps = new Map<string, string>();
  let [since, until] = ['', ''];

  beforeAll(async () => {
    await writeEveryKind(cluster, ['bad/changed/']);
    for (const bucket of KIND_BUCKETS) {
      for (const key of ['again/overwritten', 'again/deleted', 'again/erased', 'other'])
        await client.put(bucket, key, 'good');
      before.set(bucket, await contentOf(bucket, 'bad/'));
      dumps.set(bucket, (await live('dump', bucket)).stdout);
    }
    since = await moment();
    for (const bucket of KIND_BUCKETS) {
      for (const key of await keysOf(bucket, 'bad/deleted/')) await client.delete(bucket, key);
      for (const key of await keysOf(bucket, 'bad/replaced/')) {
        await client.delete(bucket, key);
        await client.put(bucket, key, 'bad', { meta: { by: 'deploy' } });
      }
      for (const key of ['bad/new', 'again/overwritten', 'again/new', 'other']) await client.put(bucket, key, 'bad');
      for (const key of ['again/deleted', 'again/erased']) await client.delete(bucket, key);
    }
    await client.counter('plain', 'bad/changed/counter').increment(100, { ttl: '1h' });
    await client.merged('set', 'plain', 'bad/changed/set').operate({ add: ['c'], remove: ['a'] });
    await client.map('plain', 'bad/changed/map').update({ name: 'Eve', visits: { increment: 5 }, extra: 1 });
    await client.counter('exact', 'bad/changed/tickets').increment(1);
    await client.put('last', 'bad/changed/session', { json: { user: 7 } }, { ttl: '1h' });
    const commands = ['PERSIST string', 'HDEL hash a', 'EXPIRE scores 5000', 'SADD paged x', 'LPOP pieces'];
    await redis.ask(...commands.map((command) => command.replace(' ', ' bad/changed/')));
    until = await moment();
    for (const bucket of KIND_BUCKETS) {
      for (const key of ['again/overwritten', 'again/deleted', 'again/new']) await client.put(bucket, key, 'later');
      await (bucket === 'redis' ? redis.ask('UNLINK again/erased') : client.delete(bucket, 'again/erased'));
    }
  });

  it.each(KIND_BUCKETS)('`dump --at` writes what a dump of %s wrote then', async (bucket) => {
    const dumped = await run('dump', bucket, '--from', follower.folder, '--at', since);
    expect(dumped).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^quorate: reading .*, to within \d+ ms\n$/),
    });
    expect(dumped.stdout === dumps.get(bucket)).toBe(true);
  });

  it('the plan lists the keys, and writes nothing', async () => {
    const present = await contentOf('exact', '');
    const { code, stdout } = await undo('exact', since, until, '--list');
    expect([code, stdout.split('\n')]).toEqual([
      0,
      [
        `This undoes every change between ${since} and ${until}, good ones too.`,
        'to leave: "again/deleted", because it has changed since --until (found "later", was "good")',
        'to leave: "again/erased", because it has changed since --until (found nothing, was "good")',
        'to leave: "again/new", because it has changed since --until (found "later", was nothing)',
        'to leave: "again/overwritten", because it has changed since --until (found "later", was "good")',
        expect.stringMatching(/^to put back: "bad\/changed\/tickets" \(found "\d+".*, was "\d+"/),
        expect.stringContaining('to put back: "bad/deleted/document" (found nothing, was "{'),
        expect.stringContaining('to put back: "bad/deleted/tickets" (found nothing, was "'),
        'to delete: "bad/new" (found "bad", was nothing)',
        expect.stringContaining('to put back: "bad/replaced/document" (found "bad", was "{'),
        expect.stringContaining('to put back: "bad/replaced/tickets" (found "bad", was "'),
        'to put back: "other" (found "bad", was "good")',
        'exact: 6 keys to put back, 1 to delete, 4 to leave',
        `Nothing was written. To undo, repeat the command with --since ${since} --until ${until} --yes`,
        '',
      ],
    ]);
    expect(await contentOf('exact', '')).toEqual(present);
  });

  it('the plan shows the beginnings of large collections', async () => {
    const { code, stdout } = await undo('redis', since, until, '--list', '--prefix', 'bad/changed/p');
    expect(code).toBe(0);
    expect(
      stdout.match(/^to put back: "bad\/changed\/(paged|pieces)" \(found "\[.*"\.\.\..*, was "\[.*"\.\.\./gm),
    ).toHaveLength(2);
  });

  it.each(KIND_BUCKETS)('one undo restores a prefix of %s, and a second one writes nothing', async (bucket) => {
    const undoBad = () => undo(bucket, since, until, '--prefix', 'bad/', '--yes');
    const first = await whenQuiet(undoBad);
    expect(first).toMatchObject({ code: 0, stdout: expect.stringMatching(/ put back, 1 deleted, 0 left alone\n$/) });
    expect(await contentOf(bucket, 'bad/')).toEqual(before.get(bucket));
    expect(await textOf(bucket, 'other')).toBe('bad');
    const second = await undoBad();
    expect(second.stdout).toMatch(/^\w+: 0 keys put back, 0 deleted, 0 left alone, \d+ back already\n$/);
  });

  it.each(KIND_BUCKETS)('it keeps and reports what clients have done in %s since', async (bucket) => {
    const undoAgain = () => undo(bucket, since, until, '--prefix', 'again/', '--yes');
    const { code, stdout } = await whenQuiet(undoAgain);
    expect(code).toBe(6);
    expect(stdout.match(/^left alone: "again\/\w+", because it has changed since --until$/gm)).toHaveLength(4);
    const texts = await Promise.all(
      ['overwritten', 'deleted', 'new', 'erased'].map((key) => textOf(bucket, `again/${key}`)),
    );
    expect(texts).toEqual(['later', 'later', 'later', undefined]);
  });

  it('`restore --at` makes a cluster of that moment, for which the folder is of another one', async () => {
    const restored = await RealCluster.create({ settings: 'partitions: 16' });
    try {
      const parent = join(restored.dataFolder('n1'), '..');
      expect(await run('restore', follower.folder, '--new-cluster', parent, '--at', since)).toMatchObject({ code: 0 });
      await restored.start();
      const url = ['--url', restored.url('n1')];
      for (const bucket of KIND_BUCKETS)
        expect((await run('dump', bucket, ...url)).stdout === dumps.get(bucket)).toBe(true);
      const refused = await run('undo', 'plain', '--from', follower.folder, '--since', since, ...url);
      expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('follows another cluster') });
    } finally {
      await restored.remove();
    }
  });
});

describe('undo', () => {
  it('leaves alone the keys of --except, and a live key whose old value has expired, even with a slow clock', async () => {
    for (const key of ['ann/1', 'bob/1']) await client.put('erased', key, 'good');
    await client.put('erased', 'token', 'good', { ttl: '3s' });
    await client.put('erased', 'short', 'good', { ttl: '3s' });
    const since = await moment();
    for (const key of ['ann/1', 'bob/1']) await client.delete('erased', key);
    await client.put('erased', 'token', 'bad');
    await eventually(async () => (await textOf('erased', 'short')) === undefined);
    const file = join(cluster.folder, 'erased.txt');
    writeFileSync(file, '\ufeffann/ \r\n\r\n');
    const until = await moment();
    await eventually(async () => (await undo('erased', since, until)).code === 0);
    const { stdout } = await withClockAhead(-2, () => undo('erased', since, until, '--except', file, '--yes'));
    expect(stdout).toBe(
      'left alone: "ann/1", because it is in --except\nleft alone: "token", because its old value has expired\n' +
        'erased: 1 key put back, 0 deleted, 2 left alone\n',
    );
    expect(await Promise.all(['ann/1', 'bob/1', 'token'].map((key) => textOf('erased', key)))).toEqual([
      undefined,
      'good',
      'bad',
    ]);
  });

  it('takes several buckets, prefixes and files of exceptions, and writes nothing if a bucket is unknown', async () => {
    const [buckets, keys] = [
      ['seats', 'rooms'],
      ['a/1', 'a/2', 'b/1', 'b/2', 'c/1'],
    ];
    const putAll = (value: string) =>
      Promise.all(buckets.flatMap((one) => keys.map((key) => client.put(one, key, value))));
    const texts = () =>
      Promise.all(buckets.map(async (one) => (await Promise.all(keys.map((key) => textOf(one, key)))).join()));
    await putAll('good');
    const since = await moment();
    await putAll('bad');
    const until = await moment();
    const options = ['b/', 'a/', 'a/1'].flatMap((prefix) => ['--prefix', prefix]);
    for (const name of ['a', 'b']) {
      writeFileSync(join(cluster.folder, name), `${name}/2`);
      options.push('--except', join(cluster.folder, name));
    }
    const mistyped = await undo('seats', since, until, 'roms', ...options, '--yes');
    expect(mistyped).toMatchObject({ code: 3, stderr: expect.stringContaining('no bucket roms. Did you mean rooms?') });
    expect(await texts()).toEqual(Array(2).fill('bad,bad,bad,bad,bad'));
    const { code, stdout } = await undo('seats', since, until, 'rooms', ...options, '--yes');
    expect([code, await texts()]).toEqual([0, Array(2).fill('good,bad,good,bad,bad')]);
    expect(stdout).toContain(
      'left alone: "b/2" in rooms, because it is in --except\nseats: 2 keys put back, 0 deleted, 2',
    );
  });

  it('prints only JSON with --json, and reads times as `load` does', async () => {
    await client.put('listed', 'k', `x${'é'.repeat(40)}`, { contentType: 'text/plain' });
    const since = await moment();
    await client.put('listed', 'k', Uint8Array.of(255), { expires: '2100-01-01T00:00:00Z' });
    const until = await moment();
    const { stdout } = await undo('listed', since.replace('T', ' ').replace('Z', ' UTC'), until, '--json');
    const binary = { contentType: 'application/octet-stream', expires: '2100-01-01T00:00:00.000Z' };
    expect(
      stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line)),
    ).toEqual([
      {
        bucket: 'listed',
        key: 'k',
        action: 'put',
        found: [{ beginningBase64: '/w==', truncated: false, ...binary }],
        old: [{ beginning: `x${'é'.repeat(29)}`, truncated: true, contentType: 'text/plain' }],
      },
      { bucket: 'listed', since, until, written: false, totals: { put: 1, delete: 0, leave: 0, back: 0, failed: 0 } },
    ]);
  });

  it('puts back counters, sets and maps that differ by more than one operation, also after a failure', async () => {
    const members = (name: string) => Array.from({ length: 700 }, (_, index) => `${name}${index}`.padEnd(1000));
    const operate = (type: 'counter' | 'set' | 'map', operation: object) =>
      client.merged(type, 'large', type).operate(operation, { timeoutMs: 20_000 });
    const add = async (name: string, increment: number): Promise<void> => {
      await operate('counter', { increment });
      await operate('set', { add: members(name) });
      await operate('map', { update: { count: { increment }, tags: { add: members(name) } } });
    };
    await client.bucket('large').configure({ valueBytes: 1 << 20 });
    await add('good', Number.MAX_SAFE_INTEGER);
    const [content, since] = [await contentOf('large', ''), await moment()];
    for (const key of ['counter', 'set', 'map']) await client.delete('large', key);
    await add('bad', Number.MIN_SAFE_INTEGER);
    const until = await moment();
    await client.bucket('large').configure({ valueBytes: 500_000 });
    const failed = await undo('large', since, until, '--yes');
    expect(failed).toMatchObject({
      code: 6,
      stdout: expect.stringContaining('1 key put back, 0 deleted, 0 left alone, 2 failed'),
      stderr: expect.stringContaining('the limit is 500000'),
    });
    await client.bucket('large').configure({ valueBytes: 1 << 20 });
    const repeated = await undo('large', since, until, '--yes');
    expect(repeated.code, repeated.stderr).toBe(0);
    const short = (lines: readonly string[]) => lines.map((line) => line.replace(/ +/g, ' '));
    expect(short(await contentOf('large', ''))).toEqual(short(content));
  });

  it('puts back the expiry of a counter, set or map whose content is unchanged', async () => {
    const operations = [
      ['counter', { increment: 0 }],
      ['set', { add: ['a'] }],
      ['map', { update: { a: 1 } }],
    ] as const;
    for (const [type, operation] of operations) await client.merged(type, 'kept', type).operate(operation);
    const [content, since] = [await contentOf('kept', ''), await moment()];
    for (const [type, operation] of operations)
      await client.merged(type, 'kept', type).operate(operation, { ttl: '1h' });
    expect((await undo('kept', since, await moment(), '--yes')).stdout).toContain('3 keys put back');
    expect(await contentOf('kept', '')).toEqual(content);
  });

  it.each([['delete', '--yes'], ['list'], ['dump'], ['changes']])(
    'unlike %s, takes a second --prefix',
    async (...command) => {
      const refused = await live(...command, 'plain', '--prefix', 'a', '--prefix', 'b');
      expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('Expected this option only once') });
    },
  );

  it('plans up to the present without --until, with all nodes', async () => {
    const since = await moment();
    await client.put('present', 'k', 'bad');
    const { stdout, stderr } = await live('undo', 'present', '--from', follower.folder, '--since', since);
    expect(stdout).toContain('present: 0 keys to put back, 1 to delete, 0 to leave');
    expect(stderr).not.toContain('warning');
  });

  it('keeps a later write of the same value, and subtracts from a counter only once', async () => {
    const counter = client.counter('same', 'counter');
    await counter.increment(10);
    const since = await moment();
    await counter.increment(90);
    await client.put('same', 'k', 'x');
    const until = await moment();
    await client.put('same', 'k', 'x');
    expect((await undo('same', since, until, '--yes')).stdout).toContain('1 key put back, 0 deleted, 1 left alone');
    await counter.increment(90);
    expect((await undo('same', since, until, '--yes')).stdout).toContain('0 keys put back, 0 deleted, 2 left alone');
    expect([await textOf('same', 'counter'), await textOf('same', 'k')]).toEqual(['100', 'x']);
  });

  it('refills an emptied set without the expiry that it keeps', async () => {
    const set = client.set('refilled', 'set');
    await set.add('member');
    const since = await moment();
    await set.remove('member', { ttl: '1h' });
    expect((await undo('refilled', since, await moment(), '--yes')).stdout).toContain('1 key put back');
    const found = await client.get('refilled', 'set');
    expect([await textOf('refilled', 'set'), 'expires' in found]).toEqual(['["member"]', false]);
  });

  it.each(['plain', 'redis'])('brings back a key of %s that a bad expiry has ended after --until', async (bucket) => {
    await client.put(bucket, 'ended', 'good');
    const since = await moment();
    await client.put(bucket, 'ended', 'good', { ttl: '2s' });
    const until = await moment();
    await eventually(async () => (await textOf(bucket, 'ended')) === undefined);
    await moment();
    expect((await undo(bucket, since, until, '--prefix', 'ended', '--yes')).stdout).toContain('1 key put back');
    expect(await textOf(bucket, 'ended')).toBe('good');
  });

  it('brings back a deleted bucket with its properties, but not one that was deleted after --until', async () => {
    const properties = { conflict: 'linearizable', ttl: '30d', quotaBytes: 1 << 20 } as const;
    await client.bucket('gone').configure(properties);
    await client.put('gone', 'k', 'good');
    const [content, since, early] = [await contentOf('gone', ''), await moment(), await moment()];
    expect(await live('bucket', 'gone', '--delete', '--yes')).toMatchObject({ code: 0 });
    const until = await moment();
    expect(await undo('gone', since, early, '--yes')).toMatchObject({ code: 6 });
    expect(await undo('gone', since, until, '--yes')).toMatchObject({ code: 0 });
    expect(await contentOf('gone', '')).toEqual(content);
  });

  it('refuses a bucket where the last write wins while clients write to the keys of its plan', async () => {
    await client.put('last', 'busy', 'good');
    const since = await moment();
    await client.put('last', 'busy', 'bad');
    const until = await moment();
    await client.put('last', 'busy', 'bad');
    const refused = await undo('last', since, until, '--prefix', 'busy', '--yes');
    expect(refused).toMatchObject({ code: 6, stderr: expect.stringContaining('clients still write to "busy"') });
    expect(await textOf('last', 'busy')).toBe('bad');
  });

  it('completes a collection that a killed undo has begun, but not one that a client has trimmed alike', async () => {
    const items = Array.from({ length: 60_000 }, (_, index) => String(index));
    await redis.ask(['RPUSH', 'long/killed', ...items], ['RPUSH', 'long/trimmed', ...items]);
    const since = await moment();
    await redis.ask('DEL long/killed', 'RPUSH long/trimmed junk');
    const until = await moment();
    await redis.ask('LTRIM long/trimmed 0 999');
    const options = ['--prefix', 'long/', '--yes'];
    const times = ['--since', since, '--until', until];
    const killed = cluster.run([
      'undo',
      'redis',
      '--from',
      follower.folder,
      ...times,
      ...options,
      '--url',
      cluster.url('n1'),
    ]);
    while (!/^:[1-9]/.test(await redis.ask('LLEN long/killed')) && killed.isRunning);
    killed.child.kill('SIGKILL');
    expect((await cluster.end(killed)).signal, killed.stderr).toBe('SIGKILL');
    await moment();
    expect(await redis.ask('LLEN long/killed')).toMatch(/^:[1-5]?\d000\r\n/);
    expect((await undo('redis', since, until, ...options)).stdout).toContain('1 key put back, 0 deleted, 1 left alone');
    expect(await redis.ask('LLEN long/killed', 'LLEN long/trimmed')).toBe(':60000\r\n:1000\r\n');
  });

  it.each([
    [['--since', '10m', '--yes'], 2, '--yes: expected --since and --until as times'],
    [['--since', '2030-05-01T12:00:00'], 2, 'Expected a time with its zone'],
    [['--since', '2020-05-01'], 2, 'Expected a time with its zone'],
    [['--since', '2020-02-30T12:00:00Z'], 2, 'Expected a time with its zone'],
    [['--since', '1m', '--until', '2m'], 2, '--since: expected a time before --until'],
    [['--since', '1s', '--except', 'nowhere.txt'], 2, '--except: cannot read nowhere.txt'],
    [
      ['--since', '2020-05-01T12:00:00+02:00'],
      9,
      'does not cover 2020-05-01T10:00:00.000Z. The nearest that it covers: 20',
    ],
  ])('refuses %j', async (options, code, message) => {
    const refused = await live('undo', 'plain', '--from', follower.folder, ...options);
    expect(refused).toMatchObject({ code, stderr: expect.stringContaining(message) });
  });
});

describe('the folder', () => {
  const filesIn = (folder: string): string[] =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name));
  const copy = (name: string): string => {
    const folder = join(cluster.folder, name);
    cpSync(follower.folder, folder, { recursive: true });
    return folder;
  };
  const flip = (file: string): void => {
    const bytes = readFileSync(file);
    bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 1, bytes.length >> 1);
    writeFileSync(file, bytes);
  };

  it('is only for its owner, and for one follower', async () => {
    const paths = [follower.folder, ...filesIn(follower.folder)].filter((path) => !/lock$|\.mdb$/.test(path));
    expect(paths.filter((path) => (statSync(path).mode & 0o077) !== 0)).toEqual([]);
    const second = new Follower(cluster, 'second').start();
    await cluster.says(second.program, /waiting to take over.*another folder/);
    expect([await second.kill('SIGTERM'), existsSync(second.folder)]).toEqual([0, false]);
    const stderr = expect.stringContaining('stop the follower first');
    expect(await live('backup', '--unfollow')).toMatchObject({ code: 2, stderr });
    expect(await run('backup', follower.folder, '--moments')).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^\S+ to \S+\n$/),
    });
  });

  it('loses only its last moments to a torn end, and names damage', async () => {
    await client.put('torn', 'k', 'early');
    const early = await moment();
    await run('dump', 'torn', '--from', follower.folder, '--at', early);
    await client.put('torn', 'k', 'late');
    await run('dump', 'torn', '--from', follower.folder, '--at', await moment());
    const torn = copy('torn');
    for (const file of filesIn(torn).filter((one) => /(timeline|changes)$/.test(one)))
      truncateSync(file, statSync(file).size - 3);
    expect(await run('dump', 'torn', '--from', torn, '--at', early)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('early'),
    });

    const timeline = join(torn, 'n1', '000001', 'timeline');
    flip(timeline);
    const without = await run('dump', 'torn', '--from', torn, '--at', early);
    expect(without).toMatchObject({ code: 0, stdout: expect.stringContaining('early') });
    expect(without.stderr).toMatch(new RegExp(`${timeline} is damaged[^]*this moment lacks n1`));

    const changes = join(torn, 'n2', '000001', 'changes');
    flip(changes);
    const failed = await run('dump', 'torn', '--from', torn, '--at', early);
    expect(failed).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining(`${changes} is damaged`) });
  });

  it('gets new bases without a gap, and loses what is older than --keep', async () => {
    expect(await follower.kill('SIGTERM')).toBe(0);
    follower.start('--keep', '10s', '--yes');
    const since = await moment();
    const hasFirstChains = (): boolean =>
      cluster.ids.some((id) => readdirSync(join(follower.folder, id)).includes('000001'));
    await eventually(async () => !hasFirstChains(), { withinMs: 60_000 });
    const { stdout } = await run('backup', follower.folder, '--moments');
    expect(stdout).toMatch(/^\S+ to \S+\n$/);
    expect(stdout > since).toBe(true);
    expect((await run('dump', 'torn', '--from', follower.folder)).stdout).toContain('late');
  });

  it('is missed by the nodes once its follower has stopped, until --unfollow', async () => {
    const lagS = async (): Promise<number> => {
      const metrics = await (await fetch(`${cluster.url('n2')}/metrics`)).text();
      return Number(/^quorate_follower_lag_seconds (.*)$/m.exec(metrics)?.[1]);
    };
    await follower.kill();
    await cluster.kill(['n2']);
    await cluster.start(['n2']);
    expect(await lagS()).toBeGreaterThan(0);
    await eventually(async () => (await run('backup', follower.folder, '--moments')).code === 9, { withinMs: 60_000 });
    expect(await live('backup', follower.folder, '--unfollow')).toMatchObject({ code: 0 });
    expect(await lagS()).toBe(0);
  });
});
