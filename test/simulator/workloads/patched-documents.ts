import { formatDot } from '../../../src/core/causality/dot.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { SiblingView, WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { changeTo, patchWith } from '../../support/requests.ts';
import type { Operation } from '../linearizability/model.ts';
import {
  type DocumentChange,
  type DocumentInput,
  type DocumentOutput,
  newDocument,
} from '../linearizability/patched-document.ts';
import { keyName } from '../planning/key-names.ts';
import type { Plan } from '../planning/plan.ts';
import { seedOf } from '../planning/swarm.ts';
import type { Simulation } from '../simulation.ts';
import { Dice } from '../world/chance.ts';
import { LABEL } from '../world/world.ts';
import { sendAlone } from './sending.ts';

/** The keys before it are registers and counters. */
const FIRST_KEY = 20;
const KEYS = 5;
/** Each write without an answer multiplies the orders to try. */
const CALLS_PER_KEY = 16;
const PATIENCE_MS = 2500;

export interface DocumentCall {
  readonly atMs: number;
  readonly key: number;
  readonly call: DocumentChange | { readonly kind: 'read' };
  readonly timeoutMs: number;
  /** Those after the first get retries. */
  readonly nodes: readonly number[];
  /** The time between an attempt's end and the retry, in which other writes can follow. */
  readonly restMs: number;
}

/** Each key begins with a put. The other calls come in bursts, so that they share rounds, and race for the last gold. */
export function drawDocumentCalls({
  seed,
  shape,
  healMs,
}: Pick<Plan, 'seed' | 'shape' | 'healMs'>): readonly DocumentCall[] {
  const dice = new Dice(seedOf(seed, 'patches'));
  let atMs = 0;
  return Array.from({ length: KEYS * CALLS_PER_KEY }, (_, i) => {
    const isFirst = i % CALLS_PER_KEY === 0;
    atMs = isFirst ? 0 : i % 5 === 1 ? dice.next() * healMs : atMs + 3 * dice.next();
    return {
      ...{ atMs, key: FIRST_KEY + Math.floor(i / CALLS_PER_KEY) },
      call: isFirst ? { kind: 'put', gold: 12 } : drawCall(dice, i),
      timeoutMs: isFirst || dice.chance(0.8) ? 2000 : dice.whole(1, 5),
      nodes: Array.from({ length: dice.whole(1, 3) }, () => dice.whole(0, shape.nodes - 1)),
      restMs: dice.pick([0, 5, 500]),
    };
  });
}

function drawCall(dice: Dice, item: number): DocumentCall['call'] {
  if (dice.chance(0.4)) return { kind: 'buy', price: dice.whole(1, 6), item };
  if (dice.chance(0.45)) return { kind: 'merge', state: dice.chance(0.65) ? 'active' : 'banned' };
  return dice.pick([{ kind: 'read' }, { kind: 'read' }, { kind: 'put', gold: dice.whole(5, 20) }, { kind: 'delete' }]);
}

function changeOf(change: DocumentChange): WriteRequest['change'] {
  if (change.kind === 'merge') return patchWith({ state: change.state });
  if (change.kind !== 'buy') return changeTo(change.kind === 'put' ? newDocument(change.gold) : undefined);
  return patchWith([
    { op: 'test', path: '/state', value: 'active' },
    { op: 'increment', path: '/gold', value: -change.price, min: 0 },
    { op: 'add', path: '/items/-', value: change.item },
  ]);
}

type DocumentOperation = Operation<DocumentInput, DocumentOutput>;

interface Sent extends Omit<DocumentOperation, 'returned'> {
  readonly key: string;
  returned: DocumentOperation['returned'];
  /** The attempts that may have been applied, or may still be. */
  inDoubt: number;
  /** The ETag and fence of the first response. */
  version?: string;
}

/** The clients of JSON documents in a linearizable bucket. `checkLinearizableKeys` judges their history. */
export class PatchedDocuments {
  private readonly sent: Sent[] = [];
  private moment = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly onAcknowledged: (key: string, result: WriteResult) => void,
  ) {}

  /** A write that is known not to have been applied is left out, so that the check fails if it was. */
  get history(): readonly Sent[] {
    return this.sent.filter(({ returned, inDoubt }) => returned !== undefined || inDoubt > 0);
  }

  begin(bucket: string): void {
    const { plan, world, isTimeSteady } = this.simulation;
    for (const drawn of plan.documentCalls ?? [])
      world.schedule(drawn.atMs, LABEL.operation, () => {
        const { call, nodes } = drawn;
        const sent = this.note(keyName(plan, drawn.key), call, this.moment++);
        if (call.kind === 'read') return this.read(bucket, drawn, sent);
        // Retries are recognised only if the clocks do not jump.
        this.write(bucket, { ...drawn, call }, sent, isTimeSteady ? nodes : nodes.slice(0, 1));
      });
  }

  private read(bucket: string, { nodes: [node = 0], timeoutMs }: DocumentCall, sent: Sent): void {
    const machine = this.simulation.machine(node);
    if (machine.node?.membership.view === undefined) return;
    machine
      .ask(({ keys }) => keys.get({ bucket, key: sent.key, timeoutMs }))
      .then(
        ({ siblings: [found] }) => this.answer(sent, { kind: 'value', text: textOf(found) ?? null }),
        (error: unknown) => this.isAnswer(error),
      );
  }

  private write(
    bucket: string,
    drawn: DocumentCall & { readonly call: DocumentChange },
    sent: Sent,
    [node, ...others]: readonly number[],
  ): void {
    if (node === undefined || sent.returned?.output.kind === 'refused') return;
    const { simulation } = this;
    const { call, nodes, timeoutMs, restMs } = drawn;
    const retry = simulation.onceWithin(PATIENCE_MS, () =>
      simulation.later(restMs, () => this.write(bucket, drawn, sent, others)),
    );
    const machine = simulation.machine(node);
    if (machine.node?.membership.view === undefined) return;
    const calledAt = this.moment++;
    const idempotencyKey = nodes.length > 1 ? `d${sent.process}` : undefined;
    const write = { bucket, key: sent.key, change: changeOf(call), idempotencyKey, context: undefined };
    sent.inDoubt++;
    sendAlone(machine, { ...write, returnValue: call.kind !== 'delete' }, timeoutMs)
      .then(
        (result) => this.onWritten(sent, result),
        (error: unknown) => {
          if (!this.isAnswer(error)) return;
          if (error.details.outcome === 'not_applied') sent.inDoubt--;
          if (error.code === 'patch-failed' || error.code === 'not-found') this.onRefused(sent, call, error, calledAt);
        },
      )
      .then(retry);
  }

  /** All responses to a patch name the same version, and none has the value of a later one. */
  private onWritten(sent: Sent, result: WriteResult): void {
    const { simulation } = this;
    const { key, input, returned } = sent;
    if (input.kind !== 'delete') this.onAcknowledged(key, result);
    if (input.kind === 'delete' || input.kind === 'put') return this.answer(sent, { kind: 'written' });
    const { written, siblings: [shown] = [] } = result;
    const version = written && `${formatDot(written.dot)} with the fence ${written.fencingToken}`;
    const earlier = returned?.output.kind === 'written' ? returned.output.text : undefined;
    const text = textOf(shown) ?? earlier;
    sent.version ??= version ?? 'none';
    if (version !== sent.version || text !== (earlier ?? text))
      simulation.violated(
        'agreement',
        `${key}: a patch has returned ${earlier} as ${sent.version}, then ${text} as ${version}`,
      );
    sent.returned = { at: returned?.at ?? this.moment++, output: { kind: 'written', text } };
    simulation.tally.note(shown === undefined ? 'the retry of a patch returned no value' : 'a patch was agreed on');
  }

  private onRefused(sent: Sent, change: DocumentChange, { code, details }: StoreError, calledAt: number): void {
    this.simulation.tally.note(`a patch was refused: ${code}`);
    if (sent.returned?.output.kind === 'written' && sent.returned.at < calledAt)
      this.simulation.violated('agreement', `${sent.key}: the retry of an applied patch was refused`);
    // A refusal leaves no receipt, so another attempt may still be applied.
    const refused = sent.inDoubt > 0 ? this.note(sent.key, { kind: 'refusal', of: change }, calledAt) : sent;
    this.answer(refused, { kind: 'refused', at: details.operation ?? 'missing' });
  }

  private isAnswer(error: unknown): error is StoreError {
    if (!(error instanceof StoreError)) this.simulation.violated('crash', `a request for a document threw ${error}`);
    return error instanceof StoreError;
  }

  private answer(sent: Sent, output: DocumentOutput): void {
    sent.returned ??= { at: this.moment++, output };
  }

  private note(key: string, input: DocumentInput, calledAt: number): Sent {
    const sent = { process: this.sent.length, key, input, calledAt, returned: undefined, inDoubt: 0 };
    this.sent.push(sent);
    return sent;
  }
}

const textOf = (found: SiblingView | undefined): string | undefined => found && Buffer.from(found.value).toString();
