/** What can grow beside an operation. */
import { createHash } from 'node:crypto';
import type { NodeId } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { put, remove } from '../../support/requests.ts';
import { addToMap, addToSet, incrementOf, type Job, padded, putWithLastContext, VALUE } from './rows.ts';
import { BUCKET, N1, N2, N3, REPAIR_METHODS, type Scene } from './scene.ts';

type Grow = (scene: Scene, size: number) => Promise<void>;

export interface Column {
  /** The smaller size of the short form. */
  readonly size: number;
  readonly grow: Grow;
  /** Default: all. There are none where repair is held up. */
  readonly jobs?: readonly Job[];
  /** Its keys keep the expiry sweep busy, which gets a row of its own. */
  readonly hasSweep?: boolean;
}

const TTL_MS = 2000;
/** With fewer keys, the timing of Raft would decide what a join costs for each. */
const KEYS_MIN = 200;
const RECONNECT_MS = 1000;
const MEMBERS_PER_WRITE = 10;
/** A restart would end what has grown. Without one, a join fetches writes by their dots. */
const WITHOUT_RESTART: readonly Job[] = ['backup', 'join', 'return'];

const scattered = (index: number): string => createHash('sha256').update(`${index}`).digest('hex').slice(0, 12);
const dead = (index: number): string => `queue/dead${padded(index)}`;
const putOf = (key: string): WriteRequest => put(key, VALUE);

export const COLUMNS: Readonly<Record<string, Column>> = {
  'random keys': { size: 500, grow: keys(scattered) },
  'sorted keys': { size: 500, grow: keys(padded) },
  'own writes': { size: 100, grow: ownWrites, jobs: WITHOUT_RESTART },
  'missed writes': { size: 200, grow: missedWrites },
  'missed writes, as hints': { size: 200, grow: hintedWrites, jobs: ['return'] },
  'missed overwrites': { size: 200, grow: missedOverwrites, jobs: ['return'] },
  'missed overwrites, half fetched': { size: 200, grow: halfway(missedOverwrites), jobs: [] },
  'missed writes, half compared': { size: 200, grow: halfway(forgottenWrites), jobs: [] },
  'missed writes, comparison broken off': { size: 200, grow: brokenOff, jobs: [] },
  'members, 1 coordinator': { size: 250, grow: members([N1]) },
  'members, 3 coordinators': { size: 250, grow: members([N1, N2, N3]) },
  'deleted keys': { size: 100, grow: deadKeys(putOf, (key) => remove(key, { idempotencyKey: key })) },
  'expired values': { size: 100, grow: deadKeys((key) => ({ ...putOf(key), ttlMs: TTL_MS })) },
  'expired counters': { size: 200, grow: deadKeys((key) => ({ ...incrementOf(key), ttlMs: TTL_MS })), hasSweep: true },
  'missed deletes': { size: 100, grow: missedDeletes, jobs: [] },
  'other feeds': { size: 10, grow: otherFeeds, jobs: WITHOUT_RESTART },
};

function keys(nameOf: (index: number) => string): Grow {
  return async (scene, size) => {
    await scene.fill(size, (index) => putOf(nameOf(index)));
    await scene.rest();
  };
}

/** The increments keep the dots of the puts apart, as writes to any other key of the partition do. */
async function ownWrites(scene: Scene, size: number): Promise<void> {
  await scene.fill(KEYS_MIN, (index) => putOf(padded(index)));
  for (let turn = 0; turn < size; turn++)
    await scene.cluster.settle(
      Promise.all([putWithLastContext(scene, turn), scene.write(turn, incrementOf('counter'))]),
    );
  await scene.rest();
}

async function missedWrites(scene: Scene, size: number): Promise<void> {
  await scene.beginOutage();
  await scene.fill(size, (index) => putOf(scattered(index)));
  await scene.rest();
}

function hintedWrites(scene: Scene, size: number): Promise<void> {
  scene.repair = 'hints';
  return missedWrites(scene, size);
}

/** A key is written twice on average, so its dots lie far apart. */
async function missedOverwrites(scene: Scene, size: number): Promise<void> {
  await scene.beginOutage();
  await scene.fill(size, (index) => putOf(scattered(Number.parseInt(scattered(index), 16) % (size / 2))));
  await scene.rest();
}

/** Only a full comparison brings these writes. */
async function forgottenWrites(scene: Scene, size: number): Promise<void> {
  await missedWrites(scene, size);
  await scene.restart([N1, N2]);
  await scene.notice();
}

/** n3 returns, and its repair stops once it has half of the keys. The rows end before its last call times out. */
function halfway(miss: Grow): Grow {
  return async (scene, size) => {
    await miss(scene, size);
    const half = scene.objects(N3) + (scene.missed?.size ?? 0) / 2;
    scene.endOutage();
    await scene.until(() => scene.objects(N3) >= half, 'n3 gets half of the keys');
    stopRepair(scene);
    await scene.cluster.pass(RECONNECT_MS);
    serveWhileBehind(scene);
  };
}

async function brokenOff(scene: Scene, size: number): Promise<void> {
  await halfway(forgottenWrites)(scene, size);
  await scene.rest();
}

async function missedDeletes(scene: Scene, size: number): Promise<void> {
  await scene.fill(size, (index) => putOf(dead(index)));
  await scene.rest();
  await deadKeys(remove)(scene, size);
  stopRepair(scene);
  scene.cluster.heal();
  await scene.notice();
  serveWhileBehind(scene);
}

function stopRepair({ cluster }: Scene): void {
  for (const id of [N1, N2]) cluster.node(id).handoff.stop();
  cluster.lostMethods = REPAIR_METHODS['anti-entropy'];
}

function serveWhileBehind(scene: Scene): void {
  scene.coordinators = [N3, N1, N2];
  if (scene.hasCaughtUp(N3)) scene.problems.add('n3 has caught up, although its repair is held up');
}

function members(coordinators: readonly NodeId[]): Grow {
  return async (scene, size) => {
    scene.coordinators = coordinators;
    for (; scene.members < size; scene.members += MEMBERS_PER_WRITE) {
      const added = Array.from({ length: MEMBERS_PER_WRITE }, (_, at) => scattered(scene.members + at));
      const writes = [addToSet(...added), addToMap(...added)].map((request) => scene.write(scene.members, request));
      await scene.cluster.settle(Promise.all(writes));
    }
    await scene.rest();
  };
}

/** A node is cut off, so the others cannot drop the keys for good. */
function deadKeys(...writes: readonly ((key: string) => WriteRequest)[]): Grow {
  return async (scene, size) => {
    await scene.beginOutage();
    for (const requestOf of writes) await scene.fill(size, (index) => requestOf(dead(index)));
    scene.deadKeys = size;
    await scene.rest();
  };
}

async function otherFeeds(scene: Scene, size: number): Promise<void> {
  await scene.fill(KEYS_MIN, (index) => putOf(padded(index)));
  const follow = async (index: number): Promise<never> => {
    const { feeds } = scene.api(index);
    const request = { bucket: BUCKET, prefix: `other${index}/`, since: 'now' };
    for (let step = feeds.begin(request); ; ) step = await feeds.next(request, step);
  };
  for (let index = 0; index < size; index++)
    follow(index).catch((error) => scene.problems.add(`a feed fails: ${error}`));
  await scene.rest();
}
