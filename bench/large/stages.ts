/** What is measured in one life of a server: first the load, and after the restart, the requests. */
import { setTimeout as pause } from 'node:timers/promises';
import { folderBytes } from '../cluster/folder-size.ts';
import { diskWrites, memoryOf, ProcessMeter, readings } from '../cluster/process-meter.ts';
import { fill } from '../load/fill.ts';
import { scattered } from '../load/key-chooser.ts';
import { type Load, measure } from '../load/measure.ts';
import { GET, keyName, type Mix, PUT } from '../load/operations.ts';
import { liveLine } from '../report/progress.ts';
import { count } from '../report/units.ts';
import { quorate } from '../stores/quorate.ts';
import type { Operation } from '../stores/store.ts';
import { readThrough } from './page-cache.ts';
import type { Server } from './server.ts';

export interface Plan {
  readonly keys: number;
  readonly value: number;
  readonly connections: number;
  readonly seconds: number;
}

export type Row = Awaited<ReturnType<typeof rowOf>>;
export type Loaded = Awaited<ReturnType<typeof measureLoad>>;
export type Restarted = Awaited<ReturnType<typeof measureRestarted>>;

const IN_MEMORY = { keysMax: 10_000, bytesMax: 128 << 20 };
/** With few connections, slow responses would make later requests queue in the client. */
const HOT_KEY = { keys: 1, connections: 64, loop: { kind: 'open', ratePerS: 100 } } as const;
const WARMUP_S_MAX = 5;
/** About two minutes: a store may reject writes while its disk is behind. */
const LOAD_ATTEMPTS = 150;
/** Longer than the time between two checkpoints. */
const QUIET_S = 12;
const QUIET_BYTES_PER_S = 50_000;
/** A scan of all data after a start takes far longer than this, and is then part of what is measured. */
export const QUIET_WITHIN_S = 60;

/** Measures the baselines with a few keys, then writes all keys. */
export async function measureLoad(server: Server, plan: Plan) {
  const { keys, value, seconds } = plan;
  const few = { ...plan, keys: Math.ceil(Math.min(keys / 100, IN_MEMORY.keysMax, IN_MEMORY.bytesMax / value)) };
  await fill(loadOf(server, few));
  await warmUp(server, plan);
  await untilQuiet(server, plan, 'writtenBytes');
  const idle = (await measure({ ...loadOf(server, plan), ...HOT_KEY }, { seconds })).sample();
  const rows = [await rowOf('in memory', GET, server, few)];

  const [nextKey, tenth, startMs] = [scattered(keys), Math.floor(keys / 10), performance.now()];
  const tenthsMs: number[] = [];
  const operationOf = (i: number): Operation => {
    if (i === tenth || i === keys - tenth) tenthsMs.push(performance.now());
    return { kind: 'update', key: keyName(nextKey()) };
  };
  const retries = await fill({ ...loadOf(server, plan), operationOf, attempts: LOAD_ATTEMPTS }, (written) =>
    liveLine(`loading: ${count(written)} of ${count(keys)} keys`),
  );
  const [[firstEndMs = 0, lastStartMs = 0], endMs] = [tenthsMs, performance.now()];
  return {
    idle,
    rows,
    retries,
    loadS: (endMs - startMs) / 1000,
    firstTenthPerS: (1000 * tenth) / (firstEndMs - startMs),
    lastTenthPerS: (1000 * tenth) / (endMs - lastStartMs),
    folderBytes: await folderBytes(server.folder),
    memoryBytes: memoryOf([server.pid]),
  };
}

/** Measures a server that has just become ready, after a start with a cold cache. */
export async function measureRestarted(server: Server, plan: Plan) {
  const [start] = readings([server.pid]) ?? [];
  const plans = [{ ...plan, connections: 1 }, plan];
  const rows: Row[] = [];
  await warmUp(server, plan);
  for (const one of plans) rows.push(await rowOf('after the start', GET, server, one));
  const backgroundBytesPerS = await untilQuiet(server, plan, 'readBytes');
  liveLine('filling the page cache');
  await readThrough(server.folder);
  for (const mix of [GET, PUT]) for (const one of plans) rows.push(await rowOf('full cache', mix, server, one));
  return { readyS: server.readyS, startReadBytes: start?.readBytes, backgroundBytesPerS, rows };
}

/** Sends requests for uniformly random keys, and reads the hot key beside them. */
async function rowOf(phase: string, mix: Mix, server: Server, plan: Plan) {
  const [name, load, { seconds, connections }] = [`${mix.name}, ${phase}`, loadOf(server, plan), plan];
  liveLine(name);
  const [meter, diskBefore] = [new ProcessMeter([server.pid]), diskWrites(server.folder)];
  const [found, hot] = await Promise.all([
    measure({ ...load, mix }, { seconds }),
    measure({ ...load, ...HOT_KEY }, { seconds }),
  ]);
  const memoryBytes = memoryOf([server.pid]);
  // The bytes of a write include those of its checkpoint.
  const backgroundBytesPerS = mix === GET ? 0 : await untilQuiet(server, plan, 'writtenBytes');
  const [used, diskAfter, succeeded] = [meter.used(), diskWrites(server.folder), found.latencies.count];
  const written = diskBefore === undefined || diskAfter === undefined ? used?.writtenBytes : diskAfter - diskBefore;
  const each = (bytes?: number) => (bytes === undefined || succeeded === 0 ? undefined : bytes / succeeded);
  const bytes = { readBytes: each(used?.readBytes), writtenBytes: each(written), memoryBytes };
  return { name, connections, uniform: found.sample(), hot: hot.sample(), backgroundBytesPerS, ...bytes };
}

/** Uses the same load generator for every value size. */
function loadOf({ address }: Server, { keys, value, connections }: Plan): Load {
  return {
    store: quorate(1),
    addresses: [address],
    mix: GET,
    keys,
    valueBytes: value,
    connections,
    generator: 'sessions',
  };
}

/** Reads only the hot key, which lets V8 optimize the code, but leaves the cache cold. */
const warmUp = (server: Server, plan: Plan): Promise<unknown> =>
  measure({ ...loadOf(server, plan), keys: 1 }, { seconds: Math.min(WARMUP_S_MAX, plan.seconds) });

/** Waits until the server hardly reads, or writes. Returns 0, or after a timeout its latest bytes a second. */
async function untilQuiet({ pid }: Server, plan: Plan, kind: 'readBytes' | 'writtenBytes'): Promise<number> {
  liveLine('waiting for background work');
  const seconds = Math.min(QUIET_S, plan.seconds);
  for (let waitedS = seconds; ; waitedS += seconds) {
    const meter = new ProcessMeter([pid]);
    await pause(1000 * seconds);
    const bytesPerS = (meter.used()?.[kind] ?? 0) / seconds;
    if (bytesPerS < QUIET_BYTES_PER_S) return 0;
    if (waitedS >= QUIET_WITHIN_S) return bytesPerS;
  }
}
