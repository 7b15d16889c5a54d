/**
 * What the store does on this machine's disk: `node dist/bench/store.js [seconds] [folder] [limits as JSON]`.
 *
 * Random overwrites of 100,000 objects of 150 bytes in 64 partitions, checkpoints running: appends a second and the
 * time until they are durable, with 1, 16 and 64 of them in flight; then reads.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Durability } from '../src/contracts/ports.ts';
import { actorOf } from '../src/core/causality/dot.ts';
import { logIndex, memberNumber, type ObjectKey, objectKey, type Partition, partition } from '../src/core/ids.ts';
import { openStoreFolder } from '../src/storage/store-folder.ts';
import { loadHashes } from '../src/system/hash.ts';
import { systemClock } from '../src/system/system-clock.ts';
import { quantile } from './statistics.ts';

const KEYS = 100_000;
const PARTITIONS = 64;
const MIB = 2 ** 20;
const actor = actorOf(memberNumber(1), logIndex(1));
const object = Buffer.alloc(150, 7);
const counters = new Array<number>(PARTITIONS).fill(0);
const keys: readonly ObjectKey[] = Array.from({ length: KEYS }, (_, i) => objectKey('bench', `key-${i}`));
const place = (i: number): readonly [Partition, ObjectKey] => [
  partition(i % PARTITIONS),
  keys[i] ?? objectKey('bench', 'none'),
];

const [seconds = '10', parent = tmpdir(), limits = '{}'] = process.argv.slice(2);
const folder = await mkdtemp(join(parent, 'quorate-bench-'));
const { checksum32 } = await loadHashes();
const logger = { debug: () => {}, info: () => {}, warn: () => {}, error: console.error };
const failed = (error: unknown): void => console.error(error);
const settings = { folder, clock: systemClock, checksum32, logger, failed, limits: JSON.parse(limits) };
const store = await openStoreFolder(settings);

async function appends(inFlight: number, level: Durability): Promise<void> {
  const latencies: number[] = [];
  const before = store.stats();
  const endMs = performance.now() + Number(seconds) * 1000;
  let [stallMs, memtableBytes, lastMs] = [0, 0, performance.now()];
  const watch = setInterval(() => {
    const nowMs = performance.now();
    stallMs = Math.max(stallMs, nowMs - lastMs - 5);
    lastMs = nowMs;
    memtableBytes = Math.max(memtableBytes, store.stats().memtableBytes);
  }, 5);
  const writer = async (): Promise<void> => {
    for (let nowMs = performance.now(); nowMs < endMs; nowMs = performance.now()) {
      const [where, key] = place(Math.floor(Math.random() * KEYS));
      const counter = (counters[where] ?? 0) + 1;
      counters[where] = counter;
      await store.durable(store.apply(where, key, object, [{ actor, counter }]), level);
      latencies.push(performance.now() - nowMs);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, writer));
  clearInterval(watch);
  const after = store.stats();
  const puts = latencies.length;
  const grown = (name: 'flushes' | 'checkpoints' | 'logBytes' | 'checkpointBytes') => after[name] - before[name];
  const [p50, p99, max] = [0.5, 0.99, 1].map((share) => quantile(latencies, share).toFixed(2));
  console.log(
    `${level} ${String(inFlight).padStart(3)} in flight: ${Math.round(puts / Number(seconds))}/s, durable ms p50 ${p50} p99 ${p99} max ${max}, ` +
      `loop stall ${stallMs.toFixed(1)} ms, flushes ${grown('flushes')}, checkpoints ${grown('checkpoints')}, ` +
      `bytes/put log ${Math.round(grown('logBytes') / puts)} state ${Math.round(grown('checkpointBytes') / puts)}, ` +
      `memtable max ${(memtableBytes / MIB).toFixed(1)} MiB, state ${Math.round(after.stateBytes / MIB)} MiB`,
  );
}

function reads(what: string, span: number): void {
  const count = 300_000;
  const startMs = performance.now();
  let found = 0;
  for (let i = 0; i < count; i++) if (store.read(...place((i * 7919) % span)) !== undefined) found++;
  console.log(`reads from ${what}: ${Math.round((1000 * count) / (performance.now() - startMs))}/s (${found} found)`);
}

try {
  for (const inFlight of [1, 16, 64]) await appends(inFlight, 'flush');
  await appends(64, 'os');
  while (store.stats().memtableEntries > 0) await new Promise((resolve) => setTimeout(resolve, 50));
  reads('LMDB', KEYS);
  for (let i = 0; i < 1000; i++) store.apply(...place(i), object, []);
  reads('the memtable', 1000);
} finally {
  await store.close();
  await rm(folder, { recursive: true });
}
