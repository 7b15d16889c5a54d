import type { Client } from '../load/client.ts';
import { type Failure, isMiss, type Operation } from '../stores/store.ts';

/** The shortest time to live that stores know. */
const TTL_S = 1;
/** A read found no value where one had been written, or one that had been deleted. */
export const WRONG_READ = 'wrong read';

export type FailureListener = (operation: Operation, failure: Failure, tookMs: number) => void;

interface Step extends Omit<Operation, 'key'> {
  /** Whether a read must find a value. Left out: it may. */
  readonly finds?: boolean;
}

const CREATE: Step = { kind: 'insert' };
const FIND: Step = { kind: 'read', finds: true };
const DELETED: readonly Step[] = [
  ...[CREATE, FIND],
  ...[{ kind: 'update' } as const, FIND],
  ...[{ kind: 'delete' } as const, { kind: 'read', finds: false } as const],
];
const EXPIRED: readonly Step[] = [CREATE, FIND, { kind: 'update', ttlS: TTL_S }, { kind: 'read' }];

/**
 * A key that comes and goes: created, read, overwritten and read, then deleted if its number is even. The others
 * expire. Of each kind, every second key comes again under its old name, and the others under a new one each time, as
 * sessions do.
 */
export class Life {
  private names = 0;
  private step = 0;
  private isUnsure = false;

  constructor(
    private readonly number: number,
    private readonly onFailure?: FailureListener,
  ) {}

  /** Does the next step. Never rejects. */
  async next(client: Pick<Client, 'run'>): Promise<Failure | undefined> {
    if (this.isUnsure) {
      const failure = await this.take({ kind: 'delete' }, client);
      if (failure === undefined) this.begin(true);
      return failure;
    }
    const steps = this.number % 2 === 0 ? DELETED : EXPIRED;
    const failure = await this.take(steps[this.step] ?? CREATE, client);
    // A write that failed may still be applied, so later reads of this name prove nothing.
    if (failure !== undefined) this.isUnsure = true;
    else if (++this.step === steps.length) this.begin(this.number % 4 >= 2);
    return failure;
  }

  private async take({ finds, ...step }: Step, client: Pick<Client, 'run'>): Promise<Failure | undefined> {
    const operation = { ...step, key: `key-${this.number}-${this.names}` };
    const beganMs = performance.now();
    const outcome = await client.run(operation);
    const failure = step.kind === 'read' ? judged(outcome, finds) : outcome;
    if (failure !== undefined) this.onFailure?.(operation, failure, performance.now() - beganMs);
    return failure;
  }

  private begin(isRenamed: boolean): void {
    this.isUnsure = false;
    this.step = 0;
    if (isRenamed) this.names++;
  }
}

function judged(outcome: Failure | undefined, finds: boolean | undefined): Failure | undefined {
  if (outcome !== undefined && !isMiss(outcome)) return outcome;
  return finds === undefined || finds === (outcome === undefined) ? undefined : WRONG_READ;
}
