import { memoized } from '../../core/memoized.ts';
import type { CallOptions } from '../calls/call-options.ts';
import { ClientError } from '../client-error.ts';
import type { Batch, BatchedCall, BatchedResult, CallBatcher } from '../many-keys/call-batcher.ts';
import { whenAborted } from '../requests/deadline.ts';
import { KeyLine, type LinedCall, type Place, type TurnKind } from './key-line.ts';

/** `leave` ends the call's turn early. */
export type OrderedCall<Options, Result> = (options: Options, leave: () => void) => Promise<Result>;

type WaitOptions = Pick<CallOptions, 'timeoutMs' | 'signal'>;

/**
 * Runs the calls for each key in the order in which they were made, each with all its retries. {@link KeyLine} decides
 * whose turn it is.
 *
 * A waiting call fails unsent once no earlier call of its key has ended for its `timeoutMs`, or after `deadlineMs`. So
 * it gives up behind a call that hangs, but not in a long line that moves. Waiting uses up none of its own timeout.
 */
export class KeyOrder {
  /** By bucket and key. */
  private readonly lines = new Map<string, KeyLine>();

  /** `isEnabled`: otherwise every call runs at once. */
  constructor(
    private readonly isEnabled: boolean,
    private readonly deadlineMs: number,
    private readonly batcher: CallBatcher,
  ) {}

  /** The call lines up for all keys in one step, so no two calls wait for each other. */
  run<Options extends WaitOptions, Result>(
    bucket: string,
    keys: readonly string[],
    kind: TurnKind,
    options: Options,
    call: OrderedCall<Options, Result>,
  ): Promise<Result> {
    if (!this.isEnabled) return call(options, doNothing);
    return this.runAcross(
      keys.map((key) => ({ bucket, key })),
      kind,
      options,
      call,
    );
  }

  /** As {@link run}, for keys of any buckets. */
  runAcross<Options extends WaitOptions, Result>(
    keys: readonly { readonly bucket: string; readonly key: string }[],
    kind: TurnKind,
    options: Options,
    call: OrderedCall<Options, Result>,
  ): Promise<Result> {
    if (!this.isEnabled || keys.length === 0) return call(options, doNothing);
    const turn = new Turn(this.lines, kind, (leave) => ({ result: call(options, leave) }));
    turn.lineUp([...new Set(keys.map(({ bucket, key }) => lineIdOf(bucket, key)))], options, this.deadlineMs);
    return turn.result;
  }

  /** Adds a call to a batch, which it may share with other calls of its key. Not for a write that may be retried. */
  add(call: BatchedCall): Promise<BatchedResult> {
    const { batcher } = this;
    if (!this.isEnabled) return batcher.add(call);
    const start: Start<BatchedResult> = (_leave, ofKey) => {
      const batch = batcher.batchFor(call, ofKey);
      return { result: batcher.add(call, batch), batch };
    };
    const kind = call.item.op === 'get' ? 'read' : 'exclusive';
    const turn = new Turn(this.lines, kind, start, (batch) => batcher.accepts(batch, call));
    turn.lineUp([lineIdOf(call.bucket, call.item.key)], call.options, this.deadlineMs);
    return turn.result;
  }
}

const doNothing = (): void => {};
const lineIdOf = (bucket: string, key: string): string => `${bucket}/${key}`;

type Start<Result> = (leave: () => void, batch?: Batch) => { readonly result: Promise<Result>; readonly batch?: Batch };

/** One call, from lining up until its end. */
class Turn<Result> implements LinedCall {
  readonly result: Promise<Result>;
  private resolve: (result: Result) => void = doNothing;
  private reject: (error: unknown) => void = doNothing;
  private places: { readonly line: KeyLine; readonly place: Place }[] = [];
  /** How many of its lines have yet to admit the call. */
  private missing = 0;
  private hasBegun = false;
  private timer: NodeJS.Timeout | undefined;
  private ignoreSignal = doNothing;

  constructor(
    private readonly lines: Map<string, KeyLine>,
    readonly kind: TurnKind,
    private readonly start: Start<Result>,
    readonly fits: (batch: Batch) => boolean = () => false,
  ) {
    this.result = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }

  lineUp(ids: readonly string[], { timeoutMs, signal }: WaitOptions, deadlineMs: number): void {
    this.missing = ids.length;
    this.places = ids.map((id) => {
      const line = memoized(this.lines, id, () => new KeyLine(id));
      return { line, place: line.enter(this) };
    });
    for (const { line } of this.places) line.advance();
    if (this.hasBegun) return;
    this.limitWait(performance.now(), timeoutMs ?? deadlineMs, deadlineMs);
    this.ignoreSignal = whenAborted(signal, () => this.abort());
  }

  /** Starts the call synchronously: a tick later, the next call of its line could overtake it. */
  admit(batch: Batch | undefined): Batch | undefined {
    return --this.missing === 0 ? this.begin(batch) : undefined;
  }

  private begin(ofKey?: Batch): Batch | undefined {
    this.hasBegun = true;
    this.stopWaiting();
    try {
      const { result, batch } = this.start(this.leave, ofKey);
      result.finally(this.leave).then(this.resolve, this.reject);
      return batch;
    } catch (error) {
      this.fail(error);
      return undefined;
    }
  }

  /** An aborted call sends nothing, so it need not wait for its turn to report that. */
  private abort(): void {
    this.leave();
    this.begin();
  }

  private limitWait(sinceMs: number, timeoutMs: number, deadlineMs: number): void {
    if (this.hasBegun) return;
    let stalledSinceMs = sinceMs;
    for (const { line, place } of this.places)
      if (place.state === 'waiting') stalledSinceMs = Math.max(stalledSinceMs, line.lastEndBefore(place));
    const [stallEndMs, endMs] = [stalledSinceMs + timeoutMs, sinceMs + deadlineMs];
    const leftMs = Math.min(stallEndMs, endMs) - performance.now();
    // A response that has arrived in time, while this process was busy, is read first.
    const checkAgain = () => setImmediate(() => this.limitWait(sinceMs, timeoutMs, deadlineMs));
    if (leftMs > 0) this.timer = setTimeout(checkAgain, Math.ceil(leftMs));
    else if (stallEndMs < endMs) this.fail(notSent(`no earlier call for this key has ended for ${timeoutMs} ms`));
    else this.fail(notSent(`earlier calls for this key have not ended within ${deadlineMs} ms`));
  }

  private stopWaiting(): void {
    clearTimeout(this.timer);
    this.ignoreSignal();
  }

  private fail(error: unknown): void {
    this.stopWaiting();
    this.leave();
    this.reject(error);
  }

  private readonly leave = (): void => {
    const { places } = this;
    this.places = [];
    const endedAtMs = this.hasBegun ? performance.now() : undefined;
    for (const { line, place } of places) {
      line.leave(place, endedAtMs);
      if (line.isEmpty) this.lines.delete(line.id);
    }
    for (const { line } of places) line.advance();
  };
}

function notSent(reason: string): ClientError {
  const detail = `${reason}, so this one was not sent`;
  return new ClientError({ code: 'unreachable', title: 'Not sent', detail, outcome: 'not_applied', retryable: true });
}
