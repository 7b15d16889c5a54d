import type { KeyChange } from '../../../../src/core/key-change.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import type { GetResult } from '../../../../src/replication/coordinator/api.ts';
import { get } from '../../../support/requests.ts';
import type { Simulation } from '../../simulation.ts';
import type { Dice } from '../../world/chance.ts';
import type { Machine, Serving } from '../../world/machine.ts';

export const TIMEOUT_MS = 2000;

/** A request, and what its client knows of the outcome. Times are those of the simulated world. */
export interface Call<Result = unknown> {
  readonly name: string;
  readonly calledMs: number;
  /** Infinite unless it has succeeded: a failed write may still take effect. */
  doneMs: number;
  /** The response proves that it had no effect. */
  isRejected: boolean;
  result?: Result;
  error?: StoreError;
}

export const isDone = ({ doneMs }: Call): boolean => Number.isFinite(doneMs);
export const precedes = (one: Call, other: Call): boolean => one.doneMs < other.calledMs;

type Request<Result> = (...node: Parameters<Parameters<Machine['ask']>[0]>) => Promise<Result>;

/** Sends a request to the node with that index, and records the outcome when it comes. */
export function send<Result>(
  simulation: Simulation,
  node: number,
  what: string,
  request: Request<Result>,
  onDone?: (result: Result, call: Call<Result>) => void,
): Call<Result> {
  const { world } = simulation;
  const machine = simulation.machine(node);
  const name = `${what} at ${machine.id}`;
  const isRejected = machine.node?.membership.view === undefined;
  const call: Call<Result> = { name, calledMs: world.nowMs, doneMs: Number.POSITIVE_INFINITY, isRejected };
  if (isRejected) return call;
  simulation.say('client', name);
  machine.ask(request).then(
    (result) => {
      call.doneMs = world.nowMs;
      call.result = result;
      simulation.say('client', `${name}: done`);
      onDone?.(result, call);
    },
    (error: unknown) => {
      if (!(error instanceof StoreError)) return simulation.unreadable(error);
      call.error = error;
      call.isRejected = error.details.outcome === 'not_applied';
      simulation.say('client', `${name}: ${error.code} ${error.details.outcome ?? ''} (${error.message})`);
    },
  );
  return call;
}

/** A `strict` read sees every `strict` write before it. The others keep a node in use while it is cut off. */
export const QUORUMS = {
  strict: { r: 'quorum', w: 'quorum', sloppy: false },
  sloppy: { r: 'quorum', w: 'quorum', sloppy: true },
  one: { r: 1, w: 1, sloppy: true },
  all: { r: 'all', w: 'all', sloppy: false },
  bucket: {},
} as const;
export type Quorums = keyof typeof QUORUMS;

export const drawQuorums = (dice: Dice): Quorums => dice.pick(['strict', 'strict', 'strict', 'sloppy', 'one']);

/** Whether a read must reflect a write. Reads of `all` are made only when every hint has been delivered. */
export const intersect = (write: Quorums, read: Quorums): boolean =>
  read === 'all' || (write === 'strict' && read === 'strict');

/** In a linearizable bucket, a majority knows as much as all owners. */
export function readKey({ api, keys }: Serving, bucket: string, key: string, quorums: Quorums): Promise<GetResult> {
  const isMajorityEnough = quorums === 'all' && api.consistency(bucket) === 'linearizable';
  return keys.get(get(key, { bucket, ...QUORUMS[isMajorityEnough ? 'strict' : quorums] }));
}

/** The values of a key, or the members of its set. */
export const textsIn = ({ siblings }: Pick<GetResult, 'siblings'>): readonly string[] =>
  siblings.flatMap(({ value, merged }) => {
    const text = Buffer.from(value).toString();
    return merged === undefined ? text : JSON.parse(text);
  });

export const addition = (member: string): KeyChange => ({
  kind: 'operate',
  operation: { type: 'set', steps: [{ kind: 'add', field: '', member }] },
});
