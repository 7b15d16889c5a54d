/** The operations of the growth table. They run in this order, in one scene. */

import type { Operation } from '../../../src/core/crdt/operation.ts';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add, increment } from '../../support/crdts.ts';
import { get, put, remove } from '../../support/requests.ts';
import { type Counts, countsOf, rounded } from './counts.ts';
import { measure, measureRequests, type Outcome, REQUESTS } from './measure.ts';
import { BUCKET, N1, N2, N3, N4, ROOM, type Scene, TIMEOUT_MS } from './scene.ts';

type Row = (scene: Scene) => Promise<Counts>;

export const VALUE = '0123456789';
const PAGE = 20;
/** Long enough for several retries of each key. */
const SWEEP_MS = 30_000;
const MISSED_KEYS = 100;
/** A listing may pass dead keys, but not with a scan for every few. */
const SCANS_PER_DEAD_KEY_MAX = 0.1;
const DEAD_KEYS_JUDGED = 1000;

export const padded = (index: number): string => String(index).padStart(8, '0');
const live = (index: number): string => `queue/live${padded(index)}`;

const operate = (key: string, operation: Operation): WriteRequest =>
  put(key, '', { change: { kind: 'operate', operation } });
export const incrementOf = (key: string) => operate(key, { type: 'counter', steps: [increment(1)] });
export const addToSet = (...members: string[]) =>
  operate('set', { type: 'set', steps: members.map((one) => add(one)) });
export const addToMap = (...fields: string[]) =>
  operate('map', { type: 'map', steps: fields.map((one) => add(VALUE, one)) });

/** Writes the keys that the rows read and replace. */
export async function seed(scene: Scene): Promise<void> {
  await scene.fill(REQUESTS + PAGE, (index) => put(live(index), VALUE));
  await scene.fill(REQUESTS, (index) => put(`doomed${padded(index)}`, VALUE));
}

export async function putWithLastContext(scene: Scene, turn: number): Promise<Outcome> {
  const result = await scene.write(turn, put('own', VALUE, { context: scene.context }));
  scene.context = result.context;
  return result;
}

export const REQUEST_ROWS: Readonly<Record<string, Row>> = {
  get: gets({}),
  'get, r=1': gets({ r: 1 }),
  put: writes((turn) => put(live(turn), VALUE)),
  'put with context': (scene) => measureRequests(scene, (turn) => putWithLastContext(scene, turn)),
  delete: writes((turn) => remove(`doomed${padded(turn)}`)),
  increment: writes(() => incrementOf('counter')),
  'add to set': writes((turn) => addToSet(`new${turn}`)),
  'add to map': writes((turn) => addToMap(`new${turn}`)),
  'put and feed': feed,
  // Listings come last, because they repair the keys that they pass.
  'list 1': listings(1),
  [`list ${PAGE}`]: listings(PAGE),
};

export const JOB_ROWS = { backup, return: nodeReturn, restart, join };
export type Job = keyof typeof JOB_ROWS;

/** Counts the retries of keys that cannot be dropped, and then stops the sweep until the restart: other rows would count it. */
export async function sweep(scene: Scene): Promise<Counts> {
  const counts = await measure(scene, () => scene.cluster.pass(SWEEP_MS).then(() => [{ keys: scene.deadKeys }]));
  for (const { expiry } of scene.cluster.nodes.values()) expiry.stop();
  scene.wasSweepStopped = true;
  return counts;
}

function gets(options: Partial<GetRequest>): Row {
  return (scene) =>
    measureRequests(scene, (turn) => scene.api(turn).keys.get(get(ROOM + live(turn), { bucket: BUCKET, ...options })));
}

function writes(requestOf: (turn: number) => WriteRequest): Row {
  return (scene) => measureRequests(scene, (turn) => scene.write(turn, requestOf(turn)));
}

/** Passing dead keys once is linear by design, so they count as touched. */
function listings(limit: number): Row {
  const request = { bucket: BUCKET, prefix: `${ROOM}queue/`, limit, values: true, timeoutMs: TIMEOUT_MS };
  return async (scene) => {
    const list = async (turn: number): Promise<Outcome> => {
      const { entries, cursor = '' } = await scene.api(turn).keys.list(request);
      if (entries.length < limit) scene.problems.add(`a page has ${entries.length} of ${limit} keys`);
      const tokens = [cursor, ...entries.map(({ found }) => found?.context ?? '')];
      return { keys: limit + scene.deadKeys, context: tokens.sort((a, b) => b.length - a.length)[0] };
    };
    // Later rounds would hide the first pass over dead keys, which may be the only one.
    const counts = await measureRequests(scene, list, scene.deadKeys > 0 ? 1 : undefined);
    if (scene.deadKeys >= DEAD_KEYS_JUDGED && counts.scans > SCANS_PER_DEAD_KEY_MAX)
      scene.problems.add(`a page of ${limit} takes ${counts.scans} scans for each dead key`);
    return counts;
  };
}

async function feed(scene: Scene): Promise<Counts> {
  const { feeds } = scene.api(0);
  const request = { bucket: BUCKET, prefix: `${ROOM}news`, since: 'now' };
  let step = await scene.cluster.settle(feeds.next(request, feeds.begin(request)));
  const receive = async (key: string): Promise<void> => {
    do step = await feeds.next(request, step);
    while (!step.events.some((event) => event.kind === 'change' && event.entry.key === ROOM + key));
  };
  return measureRequests(scene, async (turn) => {
    const key = `news${padded(turn)}`;
    await Promise.all([receive(key), scene.write(turn, put(key, VALUE))]);
    return { context: step.cursor };
  });
}

/** Reading a set or map is linear by design, so its members count as keys. */
const allKeys = (scene: Scene): number => scene.objects(N1) + 2 * scene.members;

async function backup(scene: Scene): Promise<Counts> {
  await scene.rest();
  // A backup also has the hints.
  const keys = allKeys(scene) + (scene.missed?.size ?? 0);
  let bytes = 0;
  const receive = async (): Promise<Outcome[]> => {
    for await (const frame of scene.cluster.node(N1).backups.begin().frames) bytes += frame.length;
    return [{ keys }];
  };
  const counts = await measure(scene, () => scene.cluster.settle(receive()));
  return { ...counts, sent: rounded(counts.sent + bytes / keys) };
}

async function nodeReturn(scene: Scene): Promise<Counts> {
  if (scene.missed === undefined) {
    await scene.notice();
    await scene.beginOutage();
  }
  await scene.fill(MISSED_KEYS, (index) => put(`missed${padded(index)}`, VALUE));
  await scene.notice();
  const keys = scene.missed?.size ?? 0;
  scene.endOutage();
  return measure(scene, async () => {
    await scene.catchUp(N3);
    scene.cluster.lostMethods = [];
    return [{ keys }];
  });
}

async function join(scene: Scene): Promise<Counts> {
  // The sweep has just dropped its backlog, which scans would pass until the next checkpoint.
  if (scene.wasSweepStopped) await scene.rest();
  await scene.stageJoin();
  const { changes } = scene.api(0);
  const { epoch } = await scene.cluster.settle(changes.plan());
  const keys = allKeys(scene) + scene.deadKeys;
  return measure(scene, async () => {
    await scene.cluster.settle(changes.apply(epoch, TIMEOUT_MS));
    await scene.catchUp(N4);
    return [{ keys }];
  });
}

/** A node verifies all its keys when it starts. Long steps hold up nothing until it serves requests. */
async function restart(scene: Scene): Promise<Counts> {
  await scene.rest();
  const keys = allKeys(scene) + scene.deadKeys;
  const starting = await measure(scene, () => scene.restart([N1, N2, N3]).then(() => [{ keys }]));
  const serving = await measure(scene, () => scene.notice().then(() => [{ keys }]));
  return countsOf((name) => (name === 'step' ? serving.step : rounded(starting[name] + serving[name])));
}
