/**
 * Backups and moments have no write without the one that led to it. Clients write chains of keys to five real nodes, each
 * key after the acknowledgement of the one before, while the nodes' clocks are wrong. It uses only commands.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { compiled } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { Follower } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

const BACKUPS = 20;
const MOMENTS = 80;
/** The others ignore the timestamps of n4. */
const SKEWS_MS = { n1: 0, n2: 300, n3: -300, n4: 5000, n5: 50 };
const SET_BACK_MS = 60_000;

interface Chain {
  readonly bucket: string;
  readonly name: string;
  /** Its writes go through these in turn. */
  readonly nodes: readonly string[];
  readonly acknowledgedMs: number[];
}

interface Restored {
  readonly name: string;
  readonly keys: ReadonlySet<string>;
  /** It must have every write that was acknowledged before this. */
  readonly completeMs: number;
  /** And every one that was acknowledged this long before one that it has. */
  readonly errorMs: number;
}

let cluster: RealCluster;
let chains: readonly Chain[];
const restored: Restored[] = [];

async function keepWriting({ bucket, name, nodes, acknowledgedMs }: Chain, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const index = acknowledgedMs.length;
    const url = `${cluster.url(nodes[index % nodes.length] ?? '')}/v1/kv/${bucket}/${name}/${index}`;
    const response = await fetch(url, { method: 'PUT', body: 'v' });
    await response.arrayBuffer();
    if (response.ok) acknowledgedMs.push(Date.now() + 1);
    // A pause between two writes hides a torn cut, so they come in bursts.
    if (!response.ok || index % 10 === 9) await setTimeout(200);
  }
}

async function dump(folder: string, ...options: string[]) {
  const keys = new Set<string>();
  let errorMs = 0;
  for (const bucket of ['plain', 'exact']) {
    const { code, stdout, stderr } = await quorate(['dump', bucket, '--from', folder, ...options]);
    expect([code, stderr]).toEqual([0, expect.any(String)]);
    for (const [, key = ''] of stdout.toString().matchAll(/"key":"([^"]+)"/g)) keys.add(key);
    errorMs = Number(/to within (\d+) ms/.exec(stderr)?.[1] ?? Infinity);
  }
  return { keys, errorMs };
}

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 5, settings: 'partitions: 32' });
  const program = JSON.stringify(pathToFileURL(compiled('src/main.js')));
  const starts = Object.entries(SKEWS_MS).map(([id, skewMs]) => {
    const main = join(cluster.folder, `${id}.mjs`);
    const clock = `const { now } = Date; let skew = ${skewMs}; Date.now = () => now() + skew;`;
    writeFileSync(main, `${clock} process.on('SIGURG', () => { skew -= ${SET_BACK_MS}; }); await import(${program});`);
    return cluster.start([id], main);
  });
  await Promise.all(starts);
  const url = ['--url', cluster.url('n1')];
  const create = () => quorate(['bucket', 'exact', '--conflict', 'linearizable', ...url]);
  await eventually(async () => (await create()).code === 0, { withinMs: 60_000 });
});

afterAll(() => cluster.remove());

it('takes backups and moments among chains of writes', async () => {
  chains = [...cluster.ids.map((id) => [id]), cluster.ids].flatMap((nodes) =>
    ['plain', 'exact'].map((bucket) => ({ bucket, name: `${bucket}-${nodes.join('')}`, nodes, acknowledgedMs: [] })),
  );
  const follower = new Follower(cluster).start();
  await follower.covers(cluster.ids);
  const stop = new AbortController();
  const writing = Promise.all(chains.map((chain) => keepWriting(chain, stop.signal)));
  const backups: { folder: string; completeMs: number }[] = [];
  try {
    await expect.poll(() => chains.every(({ acknowledgedMs }) => acknowledgedMs.length > 0)).toBe(true);
    for (let index = 0; index < BACKUPS; index++) {
      if (index === BACKUPS / 2) for (const id of cluster.ids) cluster.process(id).child.kill('SIGURG');
      const [folder, completeMs] = [join(cluster.folder, `backup-${index}`), Date.now()];
      const { code, stderr } = await cluster.run(['backup', folder, '--all', '--url', cluster.url('n1')]).finish();
      expect([code, stderr]).toEqual([0, expect.any(String)]);
      backups.push({ folder, completeMs });
    }
  } finally {
    stop.abort();
    await writing;
  }
  // Moments at which a write was on its way.
  const times = chains
    .flatMap(({ acknowledgedMs }) => acknowledgedMs)
    .filter((ms) => ms > (backups[0]?.completeMs ?? 0));
  times.sort((a, b) => a - b);
  for (const { folder, completeMs } of backups) restored.push({ name: folder, completeMs, ...(await dump(folder)) });
  for (let index = 0; index < MOMENTS; index++) {
    const atMs = times[Math.floor((index * times.length) / MOMENTS)] ?? 0;
    const name = new Date(atMs).toISOString();
    const { keys, errorMs } = await dump(follower.folder, '--at', name);
    restored.push({ name, keys, errorMs, completeMs: atMs - errorMs });
  }
  expect(restored).toHaveLength(BACKUPS + MOMENTS);
  expect(Math.min(...chains.map(({ acknowledgedMs }) => acknowledgedMs.length))).toBeGreaterThan(50);
}, 600_000);

/** The writes that a restore lacks, with the time by which it has a later one of their chain. */
function* missing() {
  for (const one of restored) {
    for (const { name, nodes, acknowledgedMs } of chains) {
      const last = acknowledgedMs.findLastIndex((_, index) => one.keys.has(`${name}/${index}`));
      for (const [index, ms] of acknowledgedMs.entries()) {
        if (one.keys.has(`${name}/${index}`)) continue;
        // The last write was sent after the one before it was acknowledged.
        const earlierMs = index < last ? (acknowledgedMs[last - 1] ?? ms) - ms : undefined;
        yield { text: `${one.name} lacks ${name}/${index}`, restored: one, nodes, ms, earlierMs };
      }
    }
  }
}

const lacking = (isWrong: (write: ReturnType<typeof missing> extends Iterable<infer One> ? One : never) => boolean) => {
  const found: string[] = [];
  for (const write of missing()) if (isWrong(write)) found.push(write.text);
  return found;
};

it('lacks no predecessor that went through the same node', () => {
  expect(lacking(({ nodes, earlierMs }) => nodes.length === 1 && earlierMs !== undefined)).toEqual([]);
});

it('lacks no predecessor that was acknowledged more than the printed error earlier', () => {
  expect(lacking(({ restored, earlierMs = 0 }) => earlierMs > restored.errorMs)).toEqual([]);
});

it('lacks no write that was acknowledged before', () => {
  expect(lacking(({ restored, ms }) => ms < restored.completeMs)).toEqual([]);
});
