import { formatDot } from '../../../src/core/causality/dot.ts';
import { bucketOf, keyOf, type ObjectKey, objectKey } from '../../../src/core/ids.ts';
import type { QuorumLevel } from '../../../src/core/quorum/quorum-spec.ts';
import { headWithReceipts } from '../../../src/core/versions/version.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { GetResult, QuorumReport, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { changeTo } from '../../support/requests.ts';
import { MajorityWatch } from '../checkers/majority-watch.ts';
import type { WriteEvent } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { textOf } from '../trace.ts';
import { roll } from '../world/chance.ts';
import type { Machine } from '../world/machine.ts';
import { type Minted, putIn } from '../world/observed-store.ts';
import { LABEL } from '../world/world.ts';
import { type Attempt, NEVER, type Race, type RacingWrite, type Token } from './race.ts';
import { sendAlone } from './sending.ts';
import type { Workload } from './workload.ts';

const SIBLINGS = 'racing';
const LWW = 'racing-lww';
const SETUP_MS = 2000;
/** A write waits at most so long for the one that it follows. */
const FOLLOWS_MS = 200;

export interface RacingOperation {
  /** Also the value of a put, and the `Idempotency-Key`. */
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  readonly key: number;
  readonly isLww: boolean;
  readonly kind: 'get' | 'put' | 'delete';
  readonly level: QuorumLevel;
  readonly sloppy: boolean;
  readonly timeoutMs: number;
  /** If a write to the key is in flight, this one begins at the moment of the next reply. */
  readonly follows?: true;
  /**
   * `fresh`: the client reads first. `earlier`: it takes the context of any earlier reply. A number: that of the reply to
   * this operation. Left out: a blind write.
   */
  readonly context?: 'fresh' | 'earlier' | number;
  readonly ttlMs?: number;
  /** The write has `r=1`, unless it has an `Idempotency-Key`. */
  readonly readsOne?: true;
  /** Sent so long after the first attempt, whatever has become of that. Left out: no `Idempotency-Key`. */
  readonly retries?: readonly { readonly node: number; readonly afterMs: number }[];
  /** The client retries only while it has no acknowledgement, and each attempt has its `Idempotency-Age`. */
  readonly sendsAges?: true;
  /** The network holds the first attempt for so long. */
  readonly heldMs?: number;
}

/** Clients whose writes and retries race each other. `checkRaces` judges what they record. */
export class RacingClients implements Workload {
  readonly owns = isRacing;
  readonly races = new Map<ObjectKey, Race>();
  readonly events: WriteEvent[] = [];
  readonly majorities: MajorityWatch;
  private readonly writes = new Map<string, RacingWrite>();
  private readonly followers = new Map<Race, (() => void)[]>();

  constructor(
    private readonly simulation: Simulation,
    private readonly operations: readonly RacingOperation[],
  ) {
    this.majorities = new MajorityWatch(simulation, this.races);
  }

  begin(): void {
    const { world } = this.simulation;
    if (this.operations.some(({ isLww }) => isLww))
      this.simulation
        .machine(0)
        .node?.api.putBucket(LWW, { conflict: 'lww' }, SETUP_MS)
        .catch((error: unknown) => this.failed(error));
    for (const operation of this.operations) world.schedule(operation.atMs, LABEL.operation, () => this.run(operation));
  }

  /** Whether every attempt has ended, if only with the process that received it. */
  get isIdle(): boolean {
    return [...this.writes.values()].every(({ attempts }) => !attempts.some(isInFlight));
  }

  minted(event: Minted): void {
    const { world, tally } = this.simulation;
    this.events.push({ ...event, atMs: world.nowMs, name: formatDot(event.dot), operation: undefined });
    const write = this.writes.get(putIn(event) ?? event.write?.idempotencyKey ?? '');
    this.simulation.say(keyOf(event.key), () => describeMinted(event, write));
    if (write !== undefined && write.copies.push(event.dot) > 1) {
      tally.note(write.attempts.length > 1 ? 'a retry was stored again' : 'a hedged write was stored twice');
    }
  }

  private run(operation: RacingOperation): void {
    const race = this.raceOf(operation);
    const { machines } = this.simulation;
    const isSet = ({ node }: Machine): boolean =>
      node?.membership.view === undefined || node.membership.view.state.buckets.get(LWW)?.conflict === 'lww';
    if (race.isLww && !machines.every(isSet)) return;
    if (operation.kind === 'get') return void this.read(race, operation, operation.level);
    const write = (): void => void this.writeWithContext(race, operation);
    if (operation.follows && race.writes.some(({ attempts }) => attempts.some(isInFlight)))
      this.followers.get(race)?.push(this.simulation.onceWithin(FOLLOWS_MS, write));
    else write();
  }

  private raceOf({ key: number, isLww }: RacingOperation): Race {
    const key = objectKey(isLww ? LWW : SIBLINGS, `k${number}`);
    const known = this.races.get(key);
    if (known !== undefined) return known;
    const race = { key, partition: this.simulation.partitionOf(key), isLww, writes: [], reads: [], tokens: [] };
    this.races.set(key, race);
    this.followers.set(race, []);
    return race;
  }

  private async read(race: Race, operation: RacingOperation, r: QuorumLevel): Promise<Token | undefined> {
    const { id, node, timeoutMs } = operation;
    const machine = this.simulation.machine(node);
    if (machine.node?.membership.view === undefined) return undefined;
    const beganMs = this.simulation.world.nowMs;
    const request = { bucket: bucketOf(race.key), key: keyOf(race.key), r, sloppy: false, timeoutMs };
    this.say(race, () => `#${id} get at ${machine.id}, r=${r}`);
    try {
      return this.shown(race, operation, beganMs, await machine.ask(({ keys }) => keys.get(request)));
    } catch (error) {
      this.failed(error);
      return undefined;
    }
  }

  private shown(race: Race, { id, node }: RacingOperation, beganMs: number, result: GetResult): Token {
    const { siblings, context, quorum } = result;
    const name = `#${id} at ${this.simulation.machine(node).id}`;
    const values = siblings.map(({ value }) => Buffer.from(value).toString());
    const shown = values.flatMap((value) => race.writes.find(({ operation }) => String(operation.id) === value) ?? []);
    this.say(race, () => `${name} shows [${values}]`);
    if (shown.length < values.length)
      this.simulation.violated('phantom', `${race.key}: ${name} shows [${values}], not all of which were written`);
    const isOfMajority = this.isMajority(quorum);
    race.reads.push({ name, beganMs, endedMs: this.simulation.world.nowMs, shown, isOfMajority });
    return this.keep(race, { id, text: context, shown, isOfMajority });
  }

  private keep(race: Race, reply: Omit<Token, 'context'>): Token {
    const token = { ...reply, context: this.simulation.clients.open(race.key, reply.text) ?? [] };
    race.tokens.push(token);
    return token;
  }

  private async writeWithContext(race: Race, operation: RacingOperation): Promise<void> {
    const { context, id } = operation;
    if (context === undefined) return this.write(race, operation, undefined);
    const chance = roll(this.simulation.plan.seed, id, 1);
    const earlier =
      context === 'earlier'
        ? race.tokens[Math.floor(chance * race.tokens.length)]
        : race.tokens.find((token) => token.id === context);
    const token = earlier ?? (await this.read(race, operation, operation.level));
    if (token !== undefined) this.write(race, operation, token);
  }

  private write(race: Race, operation: RacingOperation, token: Token | undefined): void {
    const { world, healed } = this.simulation;
    if (healed) return;
    const write: RacingWrite = {
      operation,
      token,
      beganMs: world.nowMs,
      attempts: [],
      metPartialOwner: false,
      copies: [],
      contexts: [],
      acknowledgedMs: NEVER,
      majorityAcknowledgedMs: NEVER,
      completeMs: NEVER,
    };
    race.writes.push(write);
    this.writes.set(String(operation.id), write);
    const { id, heldMs, sendsAges, retries = [] } = operation;
    const firstAgeMs = sendsAges || id % 2 === 0 ? 0 : undefined;
    this.simulation.later(heldMs, () => this.attempt(race, write, operation.node, firstAgeMs));
    for (const { node, afterMs } of retries)
      this.simulation.later(afterMs, () => {
        if (!sendsAges) this.attempt(race, write, node, write.attempts.length === 0 ? firstAgeMs : undefined);
        else if (write.acknowledgedMs === NEVER) this.attempt(race, write, node, Math.ceil(afterMs));
      });
  }

  private attempt(race: Race, write: RacingWrite, node: number, ageMs: number | undefined): void {
    const machine = this.simulation.machine(node);
    if (machine.node?.membership.view === undefined) return;
    const { id, kind, level, sloppy, ttlMs, retries, readsOne, timeoutMs } = write.operation;
    const isAtOwner = this.simulation.owns(machine.id, race.partition);
    const attempt: Attempt = { machine, life: machine.lifeNumber, isAtOwner, endedMs: NEVER, isNotApplied: false };
    write.attempts.push(attempt);
    const lives = this.lives();
    write.metPartialOwner ||= this.hasPartialOwner(race);
    const request = {
      bucket: bucketOf(race.key),
      key: keyOf(race.key),
      change: changeTo(kind === 'put' ? String(id) : undefined),
      context: write.token?.text,
      idempotencyKey: retries && String(id),
      ageMs,
      ttlMs: kind === 'put' ? ttlMs : undefined,
      r: readsOne && !retries ? 1 : undefined,
      w: level,
      sloppy,
      returnValue: false,
    };
    this.say(race, () => `${describeWrite(write)} is sent to ${machine.id}`);
    sendAlone(machine, request, timeoutMs)
      .then(
        (result) => this.acknowledged(race, write, result),
        (error: unknown) => {
          attempt.isNotApplied = error instanceof StoreError && error.details.outcome === 'not_applied';
          this.say(race, () => `#${id} fails at ${machine.id}: ${String(error)}`);
          this.failed(error);
        },
      )
      .then(() => {
        attempt.endedMs = this.simulation.world.nowMs;
        write.metPartialOwner ||= this.lives() !== lives || this.hasPartialOwner(race);
        const next = this.followers.get(race)?.shift();
        if (next !== undefined) this.simulation.world.schedule(0.001, LABEL.operation, next);
      });
  }

  private acknowledged(race: Race, write: RacingWrite, { context, quorum }: WriteResult): void {
    const { world, tally } = this.simulation;
    const isOfMajority = this.isMajority(quorum) && (!write.operation.sloppy || !this.majorities.mayChangeOwners);
    write.acknowledgedMs = Math.min(write.acknowledgedMs, world.nowMs);
    if (isOfMajority) write.majorityAcknowledgedMs = Math.min(write.majorityAcknowledgedMs, world.nowMs);
    const token = this.keep(race, { id: write.operation.id, text: context, shown: [write], isOfMajority });
    write.contexts.push(token.context);
    this.majorities.acknowledged(race);
    tally.note('a racing write was acknowledged');
    this.say(race, () => `#${write.operation.id} is acknowledged by ${quorum.timings.map(({ node }) => node)}`);
  }

  private hasPartialOwner({ partition }: Race): boolean {
    return this.simulation.machines.some(
      ({ id, node }) =>
        node?.membership.servingState.isReadable(partition) === false && this.simulation.owns(id, partition),
    );
  }

  /** Changes whenever a process starts. */
  private lives(): number {
    return this.simulation.machines.reduce((sum, { lifeNumber }) => sum + lifeNumber, 0);
  }

  private isMajority({ owners, required }: QuorumReport): boolean {
    return Math.min(owners, required) > this.simulation.plan.shape.n / 2;
  }

  private failed(error: unknown): void {
    if (error instanceof StoreError) this.simulation.tally.note(`a racing request ended with ${error.code}`);
    else this.simulation.violated('crash', `a request failed in a way that is no answer: ${textOf(error)}`);
  }

  private say({ key }: Race, text: () => string): void {
    this.simulation.say(keyOf(key), text);
  }
}

export const isInFlight = ({ machine, life, endedMs }: Attempt): boolean =>
  endedMs === NEVER && machine.isRunning && machine.lifeNumber === life;

export const isRacing = (key: ObjectKey): boolean => bucketOf(key) === SIBLINGS || bucketOf(key) === LWW;

function describeMinted({ dot, write, version, replaced, asFallback }: Minted, known: RacingWrite | undefined): string {
  const what = known === undefined ? (write?.change.kind ?? 'a delete of losers') : `#${known.operation.id}`;
  const { rank, majorityZone = 'no zone', receipts = [] } = headWithReceipts(version ?? new Uint8Array());
  const head = `rank ${rank}, majority in ${majorityZone}, receipts ${JSON.stringify(receipts.map((one) => one.idempotencyKey))}`;
  return `${what} is stored${asFallback ? ' by a fallback' : ''} as ${formatDot(dot)} over [${replaced.map(formatDot)}]: ${head}`;
}

export function describeWrite({ operation, token }: RacingWrite): string {
  const { id, kind, level, sloppy, retries, readsOne, ttlMs } = operation;
  const traits = [
    token === undefined ? 'blind' : `after [${token.shown.map(({ operation }) => operation.id)}]`,
    `w=${level}`,
    retries ? 'keyed' : readsOne && 'r=1',
    sloppy && 'sloppy',
    kind === 'put' && ttlMs !== undefined && 'expires',
  ];
  return `${kind} #${id} (${traits.filter(Boolean).join(', ')})`;
}
