/** Serves messages whose requests are decoded together, and each concern one key. */

import { ByteReader, DecodeError } from '../../core/bytes.ts';
import type { Epoch } from '../../core/ids.ts';
import type { Logger, StoredKey } from '../contracts/ports.ts';
import { serveEach } from './batch-handler.ts';
import {
  afterPrefetch,
  inLaterView,
  isLaterEpoch,
  type PrefetchDeps,
  type RequestHandler,
  type ViewDeps,
} from './incoming.ts';
import type { Method } from './method.ts';

export interface KeyRequest extends StoredKey {
  readonly epoch: Epoch;
}

export interface KeyRequestService<Request extends KeyRequest> {
  /** `isBatch`: whether the message is one of `Method.batch`. Errors: DecodeError. */
  read(body: ByteReader, isBatch: boolean): readonly Request[];
  readonly serve: RequestHandler<Request>;
  /** False if requests do not read their keys in the store, and so need not wait for them. */
  readonly readsKeys: boolean;
}

interface KeyRequestsDeps extends PrefetchDeps {
  readonly views: ViewDeps;
  readonly logger: Logger;
}

/** Each request waits for its key and its view, as with `awaitingKey` and `awaitingEpoch`. Usually none has to. */
export function keyRequestsHandler<Request extends KeyRequest>(
  deps: KeyRequestsDeps,
  method: Method,
  { read, serve, readsKeys }: KeyRequestService<Request>,
  isBatch: boolean,
): RequestHandler {
  const { store, views, logger } = deps;
  const isCold = (): boolean => readsKeys && store.isCold;
  const isLater = ({ epoch }: Request): boolean => isLaterEpoch(views, epoch);
  const inView: RequestHandler<Request> = (request, incoming) =>
    isLater(request)
      ? inLaterView(views, request.epoch, incoming, () => serve(request, incoming))
      : serve(request, incoming);
  /** Any request that waits keeps the whole message in memory. It counts for the first. */
  function whenReady(messageBytes: number): RequestHandler<Request> {
    let uncountedBytes = messageBytes;
    return (request, incoming) => {
      const prefetch = isCold() ? store.prefetch(request.partition, request.key, uncountedBytes) : undefined;
      if (prefetch === undefined) return inView(request, incoming);
      uncountedBytes = 0;
      return afterPrefetch(deps, method, prefetch, incoming, () => inView(request, incoming));
    };
  }
  return (body, incoming) => {
    const start = body.position;
    let requests = read(body, isBatch);
    let handler = serve;
    if (isCold() || requests.some(isLater)) {
      // The message's buffer is reused after this call.
      const copy = Buffer.from(body.source.subarray(start));
      requests = read(new ByteReader(copy), isBatch);
      handler = whenReady(copy.length);
    }
    if (isBatch) {
      if (readsKeys) store.preload(requests);
      return serveEach(requests, incoming, handler, logger);
    }
    const [only] = requests;
    if (only === undefined || requests.length > 1) throw new DecodeError('expected one request');
    return handler(only, incoming);
  };
}
