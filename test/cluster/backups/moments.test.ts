/** The moments of a continuous backup, against what clients were told. Five real nodes, and a sixth that joins. */
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join as pathOf } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, it } from 'vitest';
import { piecesOf } from '../../../src/cli/data/dump-from-backup.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { keyRange } from '../../../src/core/key-range.ts';
import { type BackedUpKey, BackedUpKeys } from '../../../src/features/backups/backed-up-keys.ts';
import { FolderReader } from '../../../src/features/backups/folders/follower-folder.ts';
import { Moments } from '../../../src/features/backups/folders/moments.ts';
import { Replay } from '../../../src/features/backups/folders/replay.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { atOnce } from '../../support/backups.ts';
import { compiled } from '../../support/child-process.ts';
import { Follower } from '../support/follower.ts';
import { change, join, launchNewcomers } from '../support/member-changes.ts';
import { RealCluster } from '../support/real-cluster.ts';

const MOMENTS = 200;
const FOUNDERS = ['n1', 'n2', 'n3', 'n4', 'n5'];

/** One client writes one key in numbered steps, from 1, and repeats each until it is acknowledged. */
interface Writer {
  readonly bucket: string;
  readonly key: string;
  readonly write: (step: number, options: { idempotencyKey: string; context: string | undefined }) => Promise<unknown>;
  /** The step after which the key looks like this. */
  readonly stepOf: (found: BackedUpKey) => number;
  readonly isDelete?: (step: number) => boolean;
  readonly steps: { sentMs: number; acknowledgedMs: number }[];
}

let cluster: RealCluster;
let follower: Follower;
let writers: readonly Writer[];
let span: { fromMs: number; toMs: number };
const snapshots: { atMs: number; errorMs: number; nodes: number; steps: readonly (number | undefined)[] }[] = [];

const jsonsOf = ({ siblings }: BackedUpKey) => siblings.map(({ value }) => JSON.parse(Buffer.from(value).toString()));

function writersOf(client: QuorateClient): Writer[] {
  const isDelete = (step: number): boolean => step % 3 === 0;
  const values = ['plain', 'last', 'exact'].flatMap((bucket) =>
    ['a', 'b', 'c'].map(
      (key): Omit<Writer, 'steps'> => ({
        bucket,
        key,
        isDelete,
        write: (step, options) =>
          isDelete(step) ? client.delete(bucket, key, options) : client.put(bucket, key, String(step), options),
        stepOf: (found) => Math.max(...jsonsOf(found)),
      }),
    ),
  );
  const member = (step: number): string => String(step).padEnd(300, '.');
  const others: Omit<Writer, 'steps'>[] = [
    {
      ...{ bucket: 'plain', key: 'counter', stepOf: (found) => jsonsOf(found)[0] },
      write: (_, { idempotencyKey }) => client.counter('plain', 'counter').increment(1, { idempotencyKey }),
    },
    {
      ...{ bucket: 'plain', key: 'set', stepOf: (found) => jsonsOf(found)[0].length },
      write: (step, { idempotencyKey }) => client.set('plain', 'set').add([member(step)], { idempotencyKey }),
    },
    {
      ...{ bucket: 'plain', key: 'map', stepOf: (found) => Object.keys(jsonsOf(found)[0]).length },
      write: (step, { idempotencyKey }) => client.map('plain', 'map').update({ [step]: step }, { idempotencyKey }),
    },
    {
      bucket: 'exact',
      key: 'list',
      stepOf: (found) => [...piecesOf(found)].flatMap(({ members }) => members).length,
      write(step, { idempotencyKey }) {
        const piece = { contentType: 'application/vnd.quorate.list+json', members: [member(step)] };
        return client.collection('exact', 'list').add(piece, { idempotencyKey });
      },
    },
  ];
  return [...values, ...others].map((writer) => ({ ...writer, steps: [] }));
}

async function keepWriting({ write, steps, bucket }: Writer, signal: AbortSignal): Promise<void> {
  let context: string | undefined;
  while (!signal.aborted) {
    const [sentMs, options] = [Date.now(), { idempotencyKey: randomUUID(), context }];
    let result: unknown;
    while (result === undefined)
      result = await write(steps.length + 1, options).then(
        (one) => one ?? {},
        () => setTimeout(50),
      );
    steps.push({ sentMs, acknowledgedMs: Date.now() + 1 });
    context = bucket === 'exact' ? undefined : (result as { context?: string }).context;
    await setTimeout(40 * Math.random());
  }
}

/** The keys that contradict what their clients were told, if the snapshots were of `shiftMs` later. */
function contradictions(shiftMs: number): string[] {
  return snapshots.flatMap(({ atMs, errorMs, steps: found }) =>
    writers.flatMap(({ bucket, key, steps, isDelete = () => false }, index) => {
      const least = steps.filter(({ acknowledgedMs }) => acknowledgedMs <= atMs + shiftMs - errorMs).length;
      const most = steps.filter(({ sentMs }) => sentMs <= atMs + shiftMs + errorMs).length;
      const possible = Array.from({ length: most - least + 1 }, (_, i) => least + i);
      const isRight = possible.some((step) => found[index] === (step === 0 || isDelete(step) ? undefined : step));
      return isRight ? [] : `${bucket}/${key} at ${atMs - span.fromMs}: ${found[index]}, not ${possible}`;
    }),
  );
}

async function disturb(client: QuorateClient, fastMain: string): Promise<void> {
  await setTimeout(1000);
  for (const id of ['n3', 'n5']) {
    await cluster.kill([id]);
    await setTimeout(1500);
    await cluster.start([id]);
    await follower.covers([id], 2);
    // A crash takes the changes since the node's last poll with it, so all others must be covered for that time.
    await Moments.read(new FolderReader(follower.folder, (await loadHashes()).checksum32), Date.now());
  }
  await follower.kill();
  await setTimeout(1500);
  follower.start();
  await launchNewcomers(cluster, 'n6');
  await change(client, join('n6'));
  await follower.covers(['n6']);
  for (const id of FOUNDERS) {
    await cluster.kill([id], 'SIGTERM');
    await (id === 'n2' ? cluster.start([id], fastMain) : cluster.start([id]));
  }
}

async function takeSnapshots(): Promise<void> {
  const { checksum32 } = await loadHashes();
  const moments = await Moments.read(new FolderReader(follower.folder, checksum32), span.toMs);
  let replay = new Replay(moments, checksum32);
  for (let index = 0; index < MOMENTS; index++) {
    const atMs = Math.round(span.fromMs + (index * (span.toMs - span.fromMs)) / MOMENTS);
    const { backups, errorMs } = await replay.open(atMs, () => atOnce);
    const keys = new BackedUpKeys(backups);
    const all = new Map(
      ['plain', 'last', 'exact'].flatMap((bucket) =>
        [...keys.keysIn(keyRange(bucket, {}))].map((one) => [String(one.key), one]),
      ),
    );
    const steps = writers.map(({ bucket, key, stepOf }) => {
      const found = all.get(`${bucket}\0${key}`);
      return found && stepOf(found);
    });
    snapshots.push({ atMs, errorMs, nodes: backups.length, steps });
    // Each moment is one more layer.
    if (index % 10 < 9) continue;
    await replay.close();
    replay = new Replay(moments, checksum32);
  }
  await replay.close();
}

afterAll(() => cluster.remove());

it('covers every moment through kills, a join and restarts', async () => {
  cluster = await RealCluster.create({ nodes: 6, founders: 5, settings: 'partitions: 16' });
  const fastMain = pathOf(cluster.folder, 'fast-clock.mjs');
  const program = JSON.stringify(pathToFileURL(compiled('src/main.js')));
  writeFileSync(fastMain, `const { now } = Date; Date.now = () => now() + 5000; await import(${program});`);
  await Promise.all([cluster.start(FOUNDERS.filter((id) => id !== 'n2')), cluster.start(['n2'], fastMain)]);
  const client = new QuorateClient(FOUNDERS.map((id) => cluster.url(id)));
  await client.bucket('last').configure({ conflict: 'lww' });
  await client.bucket('exact').configure({ conflict: 'linearizable' });
  writers = writersOf(client);
  const stop = new AbortController();
  const writing = Promise.all(writers.map((writer) => keepWriting(writer, stop.signal)));
  follower = new Follower(cluster).start();
  await follower.covers(FOUNDERS);
  const fromMs = Date.now();
  await disturb(client, fastMain).finally(() => stop.abort());
  await writing;
  span = { fromMs, toMs: Date.now() };
  await takeSnapshots();
  expect(snapshots).toHaveLength(MOMENTS);
}, 400_000);

it('has no moment that contradicts what clients were told', () => {
  expect(Math.min(...writers.map(({ steps }) => steps.length))).toBeGreaterThan(20);
  expect(new Set(snapshots.map(({ nodes }) => nodes))).toEqual(new Set([4, 5, 6]));
  expect(contradictions(0)).toEqual([]);
});

it.each([-100, 100])('would contradict them if the moments were shifted by %d ms', (shiftMs) => {
  expect(contradictions(shiftMs).length).toBeGreaterThan(0);
});

it('takes no new base after a restart of the follower, or a planned one of a node', () => {
  expect(follower.program.stderr.match(/n\d is covered|needs a new base/g)).toEqual(['n6 is covered']);
});
