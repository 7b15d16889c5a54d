/**
 * Clients write many keys in every way, before, within and after a window. `undo` must do what a model expects that knows
 * only what they sent and were told. No key is read for the model, since a read can complete or repeat a write.
 */
import { setTimeout } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { Sibling } from '../../../src/client/values/results.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { Follower, moment } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { ACTIONS } from './undo-model/actions.ts';
import { Clients } from './undo-model/clients.ts';
import {
  BUCKETS,
  type Bucket,
  type History,
  type KeyState,
  lasting,
  outcomeOf,
  shown,
  stateAfterUndo,
  type Type,
  ttlOf,
  type Value,
} from './undo-model/key-state.ts';
import { BRIEF_TTL_S, describeStory, type Phase, type Story, StoryDraw } from './undo-model/stories.ts';

/** Another draw: `UNDO_SEED=2 npx vitest run --mode all undo-model`. */
const SEED = Number(process.env.UNDO_SEED ?? 1);
const KEY_COUNTS: readonly (readonly [Bucket, number])[] = [
  ['plain', 400],
  ['last', 300],
  ['redis', 1100],
];
const USERS = 12;
/** Far more than the error of a moment on loopback. */
const MARGIN_MS = 100;
/** For how long the keys of a bucket in which the last write wins must be quiet. */
const QUIET_MS = 10_000;

const draw = new StoryDraw(SEED);
const stories = KEY_COUNTS.flatMap(([bucket, count]) =>
  Array.from({ length: count }, (_, index) => draw.story(bucket, `key/${index}`)),
);
const histories = new Map<Story, History>();

let cluster: RealCluster;
let client: QuorateClient;
let follower: Follower;
let window: readonly string[];

/** When a value with a `ttl` ends: that long after a time between its request and the reply. */
interface Ending {
  readonly ttlS: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Fails if a client is told anything else than the model expects. */
async function play(phase: Phase): Promise<ReadonlyMap<Story, Ending>> {
  const [waiting, endings, surprises] = [stories.values(), new Map<Story, Ending>(), [] as string[]];
  const user = async (): Promise<void> => {
    const clients = cluster.ids.map((id) => new Clients(cluster, id));
    for (const story of waiting) {
      for (const { name, call, way, node, after = [], told = /^(2\d\d|[+:$*])/ } of story.steps[phase]) {
        const sentMs = Date.now();
        const replies = (await clients[node]?.call(story.bucket, story.key, call, way)) ?? ['no such node'];
        if (!replies.every((reply) => told.test(reply)))
          surprises.push(`${name} got ${replies}: ${describeStory(story)}`);
        for (const ttlS of after.flatMap((value) => ttlOf(value) ?? []))
          endings.set(story, { ttlS, fromMs: sentMs + 1000 * ttlS, toMs: Date.now() + 1000 * ttlS });
      }
    }
    for (const one of clients) one.close();
  };
  await Promise.all(Array.from({ length: USERS }, user));
  expect(surprises, `seed ${SEED}, ${phase} the window`).toEqual([]);
  return endings;
}

const waitUntil = (ms: number): Promise<void> => setTimeout(Math.max(0, ms - Date.now()));
const endOf = (endings: Iterable<Ending>): number => Math.max(0, ...[...endings].map(({ toMs }) => toMs + MARGIN_MS));

/** Returns a moment after the brief values have ended, at which no other may be ending. Waits until all have. */
async function momentAfter(endings: readonly Ending[]): Promise<number> {
  let atMs = Math.max(Date.parse(await moment()), endOf(endings.filter(({ ttlS }) => ttlS === BRIEF_TTL_S)));
  for (const { fromMs, toMs } of endings.toSorted((a, b) => a.fromMs - b.fromMs))
    if (atMs > fromMs - MARGIN_MS) atMs = Math.max(atMs, toMs + MARGIN_MS);
  await waitUntil(Math.max(atMs + MARGIN_MS, endOf(endings)));
  return atMs;
}

beforeAll(async () => {
  cluster = await RealCluster.create({ settings: 'partitions: 16' });
  await cluster.start();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  for (const [bucket, conflict] of Object.entries(BUCKETS)) await client.bucket(bucket).configure({ conflict });
  follower = new Follower(cluster).start();
  await follower.covers(cluster.ids);
  const endings = await play('before');
  const sinceMs = await momentAfter([...endings.values()]);
  const untilMs = await momentAfter([...(await play('within')).values()]);
  await waitUntil(Math.max(endOf((await play('after')).values()), Date.now() + QUIET_MS));
  window = ['--since', new Date(sinceMs).toISOString(), '--until', new Date(untilMs).toISOString()];
  for (const story of stories) {
    const { before, within: bad, after: present } = story.states;
    const old = (endings.get(story)?.toMs ?? Infinity) < sinceMs ? lasting(before) : before;
    histories.set(story, {
      old,
      bad,
      present,
      isWrittenSince: story.steps.after.some(({ after }) => after !== undefined),
    });
  }
}, 400_000);
afterAll(() => cluster.remove());

/** Returns the exit code, and what the command says of each key, in the words of the model. */
async function undo(...options: readonly string[]) {
  const args = ['undo', ...Object.keys(BUCKETS), '--from', follower.folder, '--prefix', 'key/', ...window, '--json'];
  const { code, stdout, stderr } = await eventually(
    async () => {
      const result = await quorate([...args, ...options, '--url', cluster.url('n1')]);
      return !result.stderr.includes('clients still write') && result;
    },
    { withinMs: 120_000 },
  );
  const lines = String(stdout)
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));
  const said = new Map<string, string>();
  for (const { bucket, key, action, reason, error } of lines)
    if (key !== undefined && action !== 'back')
      said.set(`${bucket}/${key}`, [action, ...[reason ?? error ?? []].flat()].join(': '));
  expect(code, stderr).toBe(options.includes('--yes') ? 6 : 0);
  return ({ bucket, key }: Story): string => said.get(`${bucket}/${key}`) ?? 'nothing';
}

const COLLECTIONS: Readonly<Record<string, Type>> = { hash: 'hash', set: 'redis set', list: 'list', zset: 'zset' };

function modelled({ type: crdt, contentType, value, expires }: Sibling): Value {
  const content: unknown = JSON.parse(Buffer.from(value).toString());
  const collection = COLLECTIONS[/^application\/vnd\.quorate\.(\w+)\+json/.exec(contentType)?.[1] ?? ''];
  const plain = typeof content === 'object' ? 'document' : typeof content === 'number' ? 'number' : 'string';
  return {
    type: crdt ?? collection ?? plain,
    content: collection === 'redis set' && Array.isArray(content) ? content.sort() : content,
    expiry: expires === undefined ? undefined : { atMs: Date.parse(expires) },
  };
}

async function readAll(): Promise<(story: Story) => KeyState> {
  const states = new Map<string, KeyState>();
  for (const bucket of Object.keys(BUCKETS))
    for await (const { key, siblings } of client.entries(bucket, { prefix: 'key/', r: 'quorum' }))
      states.set(`${bucket}/${key}`, shown(siblings.map(modelled)));
  return ({ bucket, key }) => states.get(`${bucket}/${key}`) ?? [];
}

/** Lists the story of each key for which the two differ. */
function expectAgreement<Result>(found: (story: Story) => Result, expected: (history: History) => Result): void {
  const text = (result: Result): string => JSON.stringify(result).replaceAll('"', '').slice(0, 200);
  const disagreements = [...histories]
    .filter(([story, history]) => !isDeepStrictEqual(found(story), expected(history)))
    .map(([story, history]) => `${text(found(story))}, expected ${text(expected(history))}: ${describeStory(story)}`);
  expect.soft(disagreements, `seed ${SEED}`).toEqual([]);
}

it('has drawn every action after the window for a key of the plan, and every outcome in each bucket', () => {
  const planned = [...histories].filter(([, history]) => outcomeOf({ ...history, present: history.bad }) !== 'nothing');
  const drawn = new Set(planned.flatMap(([{ steps }]) => steps.after.map(({ name }) => name)));
  expect(Object.keys(ACTIONS).filter((name) => !drawn.has(name))).toEqual([]);
  for (const bucket of Object.keys(BUCKETS)) {
    const outcomes = [...histories]
      .filter(([story]) => story.bucket === bucket)
      .map(([, history]) => outcomeOf(history));
    expect(outcomes).toEqual(expect.arrayContaining(['put', 'delete', 'leave: changed', 'nothing']));
  }
});

it('plans what the model expects, and writes nothing', async () => {
  expectAgreement(await undo(), outcomeOf);
  expectAgreement(await readAll(), ({ present }) => shown(present));
});

it('does what the model expects', async () => {
  expectAgreement(await undo('--yes'), outcomeOf);
  expectAgreement(await readAll(), stateAfterUndo);
});

it('changes nothing when it is repeated, and leaves the same keys', async () => {
  expectAgreement(await undo('--yes'), (history) =>
    outcomeOf(history).startsWith('leave') ? outcomeOf(history) : 'nothing',
  );
  expectAgreement(await readAll(), stateAfterUndo);
});
