import { type NodeId, objectKey } from '../../src/core/ids.ts';
import { StoreError } from '../../src/platform/contracts/errors.ts';
import type {
  GetRequest,
  GetResult,
  KeyApi,
  WriteRequest,
  WriteResult,
} from '../../src/replication/coordinator/api.ts';
import type { WriteExplanation } from '../../src/replication/coordinator/explanation.ts';
import { repliesFromShortReply } from '../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../src/server/redis/protocol/reply.ts';
import { bucketKindOf } from './planning/key-names.ts';
import type { Simulation } from './simulation.ts';
import { isOfLinearizableBucket } from './workloads/linearizable-keys.ts';

/** A client's request, as its node has served it. Times are those of the plan. */
export interface TimedRequest extends Ending {
  /** Requests of one kind are compared with each other. */
  readonly kind: string;
  readonly name: string;
  readonly atMs: number;
  /** Infinite while it is in flight. */
  readonly tookMs: number;
  /** It writes a key that its node does not own. */
  readonly isForwarded?: boolean;
}

interface Ending {
  readonly failure?: string | undefined;
  /** What the request waited for, as far as its node tells. */
  readonly explanation?: unknown;
  /** The owners to which its puts were forwarded, if their bucket keeps siblings. */
  readonly forwardedTo?: readonly string[];
}

/** Times the requests of a plan with a bad node, for `checkLatency`. */
export class Stopwatch {
  readonly requests: TimedRequest[] = [];

  constructor(private readonly simulation: Simulation) {}

  /** Returns the keys as the node's clients use them. */
  around(node: NodeId, keys: KeyApi): KeyApi {
    if (this.simulation.plan.spells === undefined) return keys;
    const nameOf = ({ bucket, key }: GetRequest): string => `${bucket}/${key} at ${node}`;
    const isForwarded = ({ bucket, key }: WriteRequest): boolean =>
      !this.simulation.owns(node, this.simulation.partitionOf(objectKey(bucket, key)));
    return {
      get: (request) => {
        const result = keys.get(explaining(request));
        this.time(`${prefixOf(request)}GET`, nameOf(request), result.then(endingOf));
        return result;
      },
      write: (request) => {
        const result = keys.write(explaining(request));
        this.time(
          prefixOf(request) + kindOf(request),
          nameOf(request),
          endingOfWrite(request, result),
          isForwarded(request),
        );
        return result;
      },
      writeAll: (requests) => {
        const results = keys.writeAll(requests.map(explaining));
        const [first] = requests;
        if (first !== undefined)
          this.time(
            prefixOf(first) + kindOfBatch(requests),
            nameOf(first),
            endingOfBatch(requests, results),
            requests.some(isForwarded),
          );
        return results;
      },
      list: (request) => {
        const result = keys.list(request);
        const ending = result.then(({ isComplete }) => (isComplete ? {} : { failure: 'it lacks partitions' }));
        this.time('listing', `${request.bucket} at ${node}`, ending);
        return result;
      },
      transact: (request) => keys.transact(request),
      getTogether: (request) => keys.getTogether(request),
      expectsLargePatches: (bucket) => keys.expectsLargePatches(bucket),
      isIndexed: (bucket) => keys.isIndexed(bucket),
      servingOrder: (...batch) => keys.servingOrder(...batch),
      listBuckets: (after, timeoutMs) => keys.listBuckets(after, timeoutMs),
      usageOf: (bucket, timeoutMs) => keys.usageOf(bucket, timeoutMs),
      countKeys: (bucket, timeoutMs) => keys.countKeys(bucket, timeoutMs),
    };
  }

  private time(kind: string, name: string, ending: Promise<Ending>, isForwarded = false): void {
    const { simulation, requests } = this;
    if (simulation.healed) return;
    const number = requests.length;
    const request = {
      kind,
      name: `request ${number} (${kind} of ${name})`,
      atMs: simulation.sinceReadyMs,
      isForwarded,
    };
    requests.push({ ...request, tookMs: Number.POSITIVE_INFINITY });
    simulation.say('stopwatch', () => `${request.name} begins`);
    void ending.catch(endingOfError).then((ended) => {
      const tookMs = simulation.sinceReadyMs - request.atMs;
      requests[number] = { ...request, ...ended, tookMs };
      simulation.say('stopwatch', () => `${request.name} ends after ${tookMs.toFixed(1)} ms`);
    });
  }
}

const isLinearizable = ({ bucket, key }: GetRequest): boolean => isOfLinearizableBucket(objectKey(bucket, key));

const prefixOf = (request: GetRequest): string => (isLinearizable(request) ? 'linearizable ' : '');

/** Linearizable buckets have no explanations. */
const explaining = <Request extends GetRequest>(request: Request): Request =>
  isLinearizable(request) ? request : { ...request, explain: true };

function kindOf({ change, condition, context, idempotencyKey }: WriteRequest): string {
  if (change.kind === 'update') return 'Redis update';
  if (change.kind === 'operate') return 'CRDT operation';
  if (change.kind === 'delete') return 'DELETE';
  if (condition !== undefined) return 'conditional PUT';
  if (context !== undefined) return 'PUT with a context';
  return idempotencyKey === undefined ? 'PUT' : 'keyed PUT';
}

/** A batch ends with its slowest write, so one that may wait decides its kind. */
function kindOfBatch(requests: readonly WriteRequest[]): string {
  if (requests.some(({ change }) => change.kind === 'update')) return 'Redis update';
  return requests.some(({ change }) => change.kind === 'operate') ? 'CRDT batch' : 'batch';
}

function endingOf(result: GetResult | WriteResult): Ending {
  const updated = 'updated' in result ? result.updated : undefined;
  const [reply = null] = updated === undefined || updated.reply ? [] : repliesFromShortReply(updated.shortReply, 1);
  const text = encodeReply(reply, 2);
  return {
    failure: text.startsWith('-') ? text.trim() : undefined,
    explanation: result.explanation ?? result.quorum,
  };
}

function endingOfError(error: unknown): Ending {
  if (!(error instanceof StoreError)) return { failure: String(error) };
  if (error.code === 'precondition-failed') return {};
  return { failure: `${error.code}: ${error.message}`, explanation: error.details.explain };
}

async function endingOfWrite({ bucket, key, change }: WriteRequest, result: Promise<WriteResult>): Promise<Ending> {
  const ending = await result.then(endingOf, endingOfError);
  if (change.kind !== 'put' || bucketKindOf(objectKey(bucket, key)) === 'last') return ending;
  const { coordinators = [] } = (ending.explanation ?? {}) as Partial<WriteExplanation>;
  return { ...ending, forwardedTo: coordinators.map(({ node }) => node) };
}

/** That of a write that has failed, or else of the slowest, which may have waited for any other. */
async function endingOfBatch(
  requests: readonly WriteRequest[],
  results: readonly Promise<WriteResult>[],
): Promise<Ending> {
  const endings: Ending[] = [];
  await Promise.all(
    requests.map(async (request, at) => results[at] && endings.push(await endingOfWrite(request, results[at]))),
  );
  const forwardedTo = endings.flatMap((ending) => ending.forwardedTo ?? []);
  return endings.find(({ failure }) => failure !== undefined) ?? { ...endings.at(-1), forwardedTo };
}
