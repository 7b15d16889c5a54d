import { linesOf } from '../../platform/encoding/lines.ts';
import type { PutOptions, ReadOptions } from '../calls/call-options.ts';
import { type ClientCalls, type KeyTarget, queryString, type WriteId, writeOnce } from '../calls/client-calls.ts';
import { keyHeader } from '../calls/key-header.ts';
import { copyOptions, readOptions } from '../calls/read-options.ts';
import { ClientError } from '../client-error.ts';
import { reasonOf } from '../http/reason-of.ts';
import type { KeyOrder } from '../key-order/key-order.ts';
import type { Credentials } from '../requests/credentials.ts';
import { whenAborted } from '../requests/deadline.ts';
import { openStream } from '../requests/open-stream.ts';
import { describedProblem, fieldsOf, jsonOf } from '../requests/response.ts';
import { isTimeout, NODE_FAILED } from '../requests/round.ts';
import type { NodeOrder } from '../routing/node-order.ts';
import { type WriteResult, writeResult } from './results.ts';
import { encodeValue } from './stored-value.ts';

/** Some members of a collection. */
export interface Piece {
  /** Names the type, such as `application/vnd.quorate.list+json`. */
  readonly contentType: string;
  /**
   * As the JSON of a whole collection: an array for a list or set, and an object for a hash or sorted set.
   *
   * JavaScript moves names such as `"17"` to the front of an object, so sort a sorted set's members by score again.
   */
  readonly members: unknown;
}

export interface ReadPiece extends Piece {
  /** When the key expires, ISO 8601. Missing: never. */
  readonly expires?: string;
}

export type PieceOptions = Omit<PutOptions, 'context' | 'contentType' | 'meta' | 'degrade' | 'onDegraded'>;

type CollectionTarget = KeyTarget & { readonly key: string };

/** A node sends a piece as soon as it has its pages, for which it asks each owner for a few seconds. */
const WAIT_MS_MAX = 65_000;

/** A Redis list, hash, set or sorted set of any size, in a linearizable bucket. Errors: {@link ClientError}. */
export class Collection {
  constructor(
    private readonly target: CollectionTarget,
    private readonly calls: ClientCalls,
    private readonly nodes: NodeOrder,
    private readonly credentials: Credentials,
    private readonly keyOrder: KeyOrder,
  ) {}

  /**
   * Yields one version of the collection; nothing if the key has no value. If it throws after the first piece, read
   * again from the start. Errors: `wrong-type` for any other value.
   */
  pieces(options: Pick<ReadOptions, 'r' | 'signal'> = {}): AsyncGenerator<ReadPiece, void> {
    return this.read(copyOptions(options, 'read'));
  }

  private async *read(options: ReadOptions): AsyncGenerator<ReadPiece, void> {
    options = readOptions(options, 'read');
    const controller = new AbortController();
    const forget = whenAborted(options.signal, () => controller.abort());
    try {
      const open = () => this.open(queryString({ r: options.r }), controller.signal);
      const opened = await this.keyOrder.run(this.target.bucket, [this.target.key], 'read', options, open);
      if (opened !== undefined) yield* piecesIn(opened.url, opened.body);
    } catch (cause) {
      if (!controller.signal.aborted) throw cause;
      throw new ClientError({ code: 'aborted', title: 'Aborted', detail: 'the program has ended the read' }, { cause });
    } finally {
      forget();
    }
  }

  /** Replaces the key's value by this piece. It is retried while its outcome is unknown, and applied once. */
  replace(piece: Piece, options: PieceOptions = {}): Promise<WriteResult> {
    return this.write('PUT', piece, options);
  }

  /** Appends the items of a list, or sets the members of another collection. Retried like {@link replace}. */
  add(piece: Piece, options: PieceOptions = {}): Promise<WriteResult> {
    return this.write('POST', piece, options);
  }

  private async write(
    method: 'PUT' | 'POST',
    { contentType, members }: Piece,
    options: PieceOptions,
  ): Promise<WriteResult> {
    options = readOptions(options, 'write');
    const body = encodeValue({ json: members });
    const response = await this.keyOrder.run(this.target.bucket, [this.target.key], 'exclusive', options, (call) => {
      const send = (id: WriteId) => this.calls.write(method, this.target, { ...call, ...id, contentType }, body);
      return writeOnce(send, call.idempotencyKey);
    });
    return writeResult(response);
  }

  /** Asks one node after another. Undefined if the key has no value. */
  private async open(query: string, signal: AbortSignal) {
    const { nodes, target, credentials } = this;
    const options = { waitMsMax: WAIT_MS_MAX, headers: keyHeader(target.key) };
    let failure: unknown;
    for (const url of nodes.urlsFor(target)) {
      try {
        const { body } = await openStream(url, target.path + query, signal, credentials, options);
        nodes.served(url);
        return { url, body };
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        // Only a missing key has an epoch. Without one, it is the path that was not found, maybe by a proxy.
        if (error.code === 'not-found' && error.problem.epoch !== undefined) return undefined;
        if (!NODE_FAILED.has(error.code) && !isTimeout(error)) throw error;
        nodes.failed(url);
        failure = error;
      }
    }
    throw failure;
  }
}

async function* piecesIn(url: string, body: AsyncIterable<Uint8Array>): AsyncGenerator<ReadPiece, void> {
  let facts = { contentType: '' };
  try {
    for await (const line of linesOf(body)) {
      const { contentType, expires, piece, complete, error } = fieldsOf(jsonOf({ body: line }));
      if (complete === true) return;
      if (piece !== undefined) yield { ...facts, members: piece };
      else if (typeof contentType === 'string')
        facts = { contentType, ...(typeof expires === 'string' && { expires }) };
      else if (error === undefined) throw new Error('an invalid line in a collection');
      else {
        const status = Number(fieldsOf(error).status);
        throw describedProblem(fieldsOf(error), { url, status, headers: new Map(), body: line, isWrite: false });
      }
    }
    throw new Error('the response was cut off');
  } catch (cause) {
    if (cause instanceof ClientError) throw cause;
    throw new ClientError({ code: 'no-answer', title: 'No answer', detail: `${url} (${reasonOf(cause)})` }, { cause });
  }
}
