/** Keys come back from a backup into the running cluster. Five real nodes. */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { KIND_BUCKETS, writeEveryKind } from '../support/every-kind-of-value.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;
let backup: string;
/** For each bucket, its dump from just before the backup. */
const before = new Map<string, string>();
/** The highest value of each busy key that was acknowledged before the backup began. */
let acknowledged: readonly number[];

const live = (args: readonly string[], input?: string) => quorate([...args, '--url', cluster.url('n2')], input);
const fromBackup = (bucket: string, ...more: string[]) => quorate(['dump', bucket, '--from', backup, ...more]);
const linesOf = (dump: string | Buffer): string[] => String(dump).split('\n').slice(0, -1);
const keyOf = (line: string): string => JSON.parse(line).key;
/** A loaded key has the same content, but was written anew. */
const contentOf = (dump: string | Buffer): string[] =>
  linesOf(dump).map((line) => {
    const { siblings = [], ...fields } = JSON.parse(line);
    const contents = siblings.map(({ dot, lastModified, ...content }: Record<string, unknown>) =>
      JSON.stringify(content),
    );
    return JSON.stringify({ ...fields, contents: contents.sort() });
  });

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 5 });
  await cluster.start();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  await writeEveryKind(cluster, ['deleted/', 'kept/', 'overwritten/']);
  for (const bucket of KIND_BUCKETS) before.set(bucket, String((await live(['dump', bucket])).stdout));
  const written = Array<number>(16).fill(0);
  const write = async (key: number): Promise<void> => {
    await client.put('busy', `k${key}`, String((written[key] ?? 0) + 1));
    written[key] = (written[key] ?? 0) + 1;
  };
  await Promise.all(written.map((_, key) => write(key)));
  let isBusy = true;
  const writers = written.map(async (_, key) => {
    while (isBusy) await write(key);
  });
  backup = join(cluster.folder, 'monday');
  acknowledged = [...written];
  expect(await live(['backup', backup, '--all'])).toMatchObject({ code: 0 });
  isBusy = false;
  await Promise.all(writers);
});
afterAll(() => cluster.remove());

it.each(KIND_BUCKETS)('writes the same bytes from the backup as from the cluster, for %s', async (bucket) => {
  const dumped = await fromBackup(bucket);
  expect([dumped.code, dumped.stderr]).toEqual([0, '']);
  expect(linesOf(dumped.stdout)).toEqual(linesOf(before.get(bucket) ?? ''));
  for (const options of [['--csv'], ['--prefix', 'kept/']])
    expect(await fromBackup(bucket, ...options)).toEqual(await live(['dump', bucket, ...options]));
});

it('has one value of each key that was written meanwhile, and none from before an acknowledged write', async () => {
  const found = linesOf((await fromBackup('busy')).stdout).map((line) => JSON.parse(line));
  expect(found).toHaveLength(acknowledged.length);
  for (const { key, siblings } of found) {
    expect(siblings).toHaveLength(1);
    expect(Number(siblings[0].value)).toBeGreaterThanOrEqual(acknowledged[Number(key.slice(1))] ?? Infinity);
  }
});

it('names a mistyped bucket', async () => {
  const stderr = 'quorate: there is no bucket exakt. Did you mean exact?\n';
  expect(await fromBackup('exakt')).toMatchObject({ code: 3, stderr });
});

it('is complete with a majority of the owners, says if it has fewer, and refuses a backup that lacks a partition', async () => {
  const partial = join(cluster.folder, 'partial');
  cpSync(backup, partial, { recursive: true });
  for (const [id, code] of Object.entries({ n1: 0, n2: 5 })) {
    rmSync(join(partial, id), { recursive: true });
    const dumped = await quorate(['dump', 'plain', '--from', partial]);
    expect([dumped.code, String(dumped.stdout)]).toEqual([code, before.get('plain')]);
  }
  const refused = await quorate(['dump', 'plain', '--from', join(partial, 'n4')]);
  expect(refused).toMatchObject({ code: 9, stderr: expect.stringContaining('partitions are complete in none') });
  expect(refused.stdout).toHaveLength(0);
});

it.each(['plain\0kept/counter', 'x'.repeat(5000)])('refuses a backup with a flipped bit in %#', async (text) => {
  const damaged = join(cluster.folder, 'damaged');
  cpSync(backup, damaged, { recursive: true });
  for (const id of cluster.ids) {
    const file = join(damaged, id, 'state', 'state.mdb');
    const bytes = readFileSync(file);
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + text.length)) bytes[at] = 0x71;
    writeFileSync(file, bytes);
  }
  const stderr = expect.stringMatching(/^quorate: the backup .* is damaged: /);
  expect(await quorate(['dump', 'plain', '--from', damaged])).toMatchObject({ code: 1, stderr });
});

it.each(KIND_BUCKETS)('gets exactly the destroyed keys of %s back, and keeps all later writes', async (bucket) => {
  const keys = [...new Set(linesOf(before.get(bucket) ?? '').map(keyOf))];
  for (const key of keys) await client.delete(bucket, key);
  for (const key of [...keys.filter((one) => !one.startsWith('deleted/')), 'new'])
    await client.put(bucket, key, key.startsWith('overwritten/') ? 'mistake' : 'later');
  const isLater = (line: string): boolean => /^(kept\/|new)/.test(keyOf(line));
  const later = linesOf((await live(['dump', bucket])).stdout).filter(isLater);

  const then = String((await fromBackup(bucket)).stdout);
  expect(await live(['load', bucket, '--if-absent'], then)).toMatchObject({ code: 0 });
  expect(String((await live(['get', bucket, keys.at(-1) ?? ''])).stdout)).toBe('mistake');
  const overwritten = String((await fromBackup(bucket, '--prefix', 'overwritten/')).stdout);
  expect(await live(['load', bucket], overwritten)).toMatchObject({ code: 0 });

  const now = (await live(['dump', bucket])).stdout;
  expect(linesOf(now).filter(isLater)).toEqual(later);
  const destroyed = (dump: string | Buffer) => contentOf(dump).filter((line) => !isLater(line));
  expect(destroyed(now)).toEqual(destroyed(then));
});
