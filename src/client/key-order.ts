import type { SignalOption } from './call-options.ts';
import { ClientError } from './client-error.ts';
import { whenAborted } from './requests/deadline.ts';

/**
 * Consecutive calls of the same kind share a turn, and so run concurrently:
 * - `batched`: the batcher keeps their order. Not for writes that may be retried, since a retry would follow later calls.
 * - `read`, `commutative ...`: their order has no effect on the key.
 *
 * An `exclusive` call has a turn of its own.
 */
export type TurnKind = 'exclusive' | 'batched' | 'read' | `commutative ${string}`;

/** `leave` ends the call's turn early. */
export type OrderedCall<Options, Result> = (options: Options, leave: () => void) => Promise<Result>;

interface Turn {
  readonly id: string;
  readonly kind: TurnKind;
  /** How many of its calls have not ended. */
  calls: number;
  /** Undefined once it has begun. */
  waiting: (() => void)[] | undefined;
  next?: Turn;
}

/** Runs the calls for each key in the order in which they were made, each with all its retries: a FIFO lock per key. */
export class KeyOrder {
  /** The last turn of each key that has calls. */
  private readonly last = new Map<string, Turn>();

  /** `isEnabled`: otherwise every call runs at once. `waitMsMax`: a call whose turn has not come by then fails. */
  constructor(
    private readonly isEnabled: boolean,
    private readonly waitMsMax: number,
  ) {}

  /** `keys` must be distinct. The call lines up for all of them in one step, so no two calls wait for each other. */
  run<Options extends SignalOption, Result>(
    bucket: string,
    keys: readonly string[],
    kind: TurnKind,
    options: Options,
    call: OrderedCall<Options, Result>,
  ): Promise<Result> {
    return this.isEnabled ? this.runInTurn(bucket, keys, kind, options, call) : call(options, doNothing);
  }

  private async runInTurn<Options extends SignalOption, Result>(
    bucket: string,
    keys: readonly string[],
    kind: TurnKind,
    options: Options,
    call: OrderedCall<Options, Result>,
  ): Promise<Result> {
    const turns = keys.map((key) => this.join(`${bucket}/${key}`, kind));
    const leave = (): void => {
      for (const turn of turns.splice(0)) {
        turn.calls--;
        this.advance(turn);
      }
    };
    try {
      if (turns.every(({ waiting }) => waiting === undefined)) return await call(options, leave);
      // The program may change its options while the call waits.
      const copy = { ...options };
      return await whenBegun(turns, options.signal, this.waitMsMax, () => call(copy, leave));
    } finally {
      leave();
    }
  }

  private join(id: string, kind: TurnKind): Turn {
    const last = this.last.get(id);
    if (last?.kind === kind && kind !== 'exclusive') {
      last.calls++;
      return last;
    }
    const turn: Turn = { id, kind, calls: 1, waiting: last && [] };
    if (last !== undefined) last.next = turn;
    this.last.set(id, turn);
    return turn;
  }

  /** Passes the key on if this turn is over. A turn whose calls were all aborted is over as soon as it begins. */
  private advance(from: Turn): void {
    for (let turn = from; turn.calls === 0 && turn.waiting === undefined; turn = turn.next) {
      if (turn.next === undefined) return void this.last.delete(turn.id);
      const { waiting = [] } = turn.next;
      turn.next.waiting = undefined;
      for (const begin of waiting) begin();
    }
  }
}

const doNothing = (): void => {};

/**
 * Starts the call synchronously with its last turn: a tick later, a call that joins that turn could overtake it. An
 * aborted call sends nothing, so it need not wait.
 */
function whenBegun<Result>(
  turns: readonly Turn[],
  signal: AbortSignal | undefined,
  waitMsMax: number,
  call: () => Promise<Result>,
): Promise<Result> {
  let ignoreSignal = doNothing;
  let timer: NodeJS.Timeout | undefined;
  return new Promise<Result>((resolve, reject) => {
    let missing = 0;
    timer = setTimeout(() => {
      if (missing < 0) return;
      missing = -1;
      reject(waitedTooLong(waitMsMax));
    }, waitMsMax);
    const start = (): void => {
      if (missing < 0) return;
      missing = -1;
      resolve((async () => call())());
    };
    for (const { waiting } of turns) {
      if (waiting !== undefined) missing++;
      waiting?.push(() => --missing === 0 && start());
    }
    ignoreSignal = whenAborted(signal, start);
  }).finally(() => {
    clearTimeout(timer);
    ignoreSignal();
  });
}

function waitedTooLong(waitedMs: number): ClientError {
  const detail = `earlier calls for this key have not ended within ${waitedMs} ms, so this one was not sent`;
  return new ClientError({ code: 'unreachable', title: 'Not sent', detail, outcome: 'not_applied', retryable: true });
}
