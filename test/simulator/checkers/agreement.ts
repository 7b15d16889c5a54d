import type { Command } from '../../../src/core/cluster/command.ts';
import type { EntryId, RaftId } from '../../../src/core/raft/types.ts';
import type { MetadataGroup } from '../../../src/replication/membership/raft-group/metadata-group.ts';
import { commandIn } from '../../../src/replication/membership/raft-group/raft-storage.ts';
import { RaftSafety } from '../../support/raft/raft-safety.ts';
import { boundedCounter } from '../linearizability/bounded-counter.ts';
import { checkLinearizable, describeViolation } from '../linearizability/check-linearizable.ts';
import {
  type Held,
  linearizableRegister,
  type RegisterInput,
  type RegisterOutput,
} from '../linearizability/linearizable-register.ts';
import {
  type Defined,
  type Model,
  type Operation,
  partitionBy,
  type SettingsInput,
  type SettingsOutput,
  settingsRegister,
} from '../linearizability/model.ts';
import { patchedDocument } from '../linearizability/patched-document.ts';
import { simplified } from '../linearizability/simplified-history.ts';
import { transactedKeys } from '../linearizability/transacted-keys.ts';
import type { Simulation } from '../simulation.ts';
import type { RegisterCall } from '../workloads/clients.ts';
import type { Machine } from '../world/machine.ts';

/** Changes of a bucket's properties and fresh reads of them are linearizable, whoever leads and whatever is lost. */
export function checkMetadata(simulation: Simulation): void {
  const { clients, tally } = simulation;
  const history = clients.register.flatMap(operationOf);
  if (history.length === 0) return;
  tally.judged('metadata', history.length);
  const model = settingsRegister(simulation.config.limits.valueBytes);
  const problem = problemOf(model, history);
  if (problem === undefined) return;
  const groups = new Set(clients.register.flatMap(({ group = [] }) => group));
  const isEachRight = [...groups].every((group) => !problemOf(model, historyOfGroup(clients.register, group)));
  simulation.violatedUnless(isEachRight ? 'the metadata group was recovered' : undefined, 'metadata', problem);
}

/** A recovered group may or may not have the changes that another one has acknowledged. */
const historyOfGroup = (calls: readonly RegisterCall[], group: number) =>
  calls.flatMap((call) => operationOf(call.group === group ? call : { ...call, result: undefined }));

/** Nearly a hundred requests may wait for one key at once. Such a history has taken over three million steps. */
const LIMITS = { stepsMax: 10_000_000 };

/** Undefined only if an order was found. */
function problemOf<S extends Defined, I, O extends Defined>(
  model: Model<S, I, O>,
  history: readonly Operation<I, O>[],
): string | undefined {
  const verdict = checkLinearizable(model, history, LIMITS);
  if (verdict.kind === 'unknown')
    return `the search for an order of ${history.length} operations has reached its limit`;
  return verdict.kind === 'violation' ? describeViolation(model, verdict) : undefined;
}

const NAME = 'register';

/** A read that got no answer says nothing; a write that got none may take effect at any later time. */
function operationOf({
  client,
  call,
  invokedMs,
  completedMs,
  result,
}: RegisterCall): Operation<SettingsInput<number>, SettingsOutput<number>>[] {
  const answer = { process: client, calledAt: invokedMs };
  if (call.kind === 'read') {
    if (result?.kind !== 'value' || completedMs === undefined) return [];
    return [{ ...answer, input: { kind: 'read', name: NAME }, returned: { at: completedMs, output: result } }];
  }
  const isKnown = result?.kind === 'done' && completedMs !== undefined;
  const returned = isKnown ? { at: completedMs, output: { kind: 'written' } as const } : undefined;
  return [{ ...answer, input: { kind: 'write', name: NAME, value: call.value }, returned }];
}

type Asked = Operation<RegisterInput, RegisterOutput>;

/** Reads and writes of each key in a bucket that refuses conflicts are linearizable, and transactions strictly serializable. */
export function checkLinearizableKeys(simulation: Simulation): void {
  const { linearizable, tally } = simulation;
  checkEachKey(simulation, boundedCounter, linearizable.counters.history);
  checkEachKey(simulation, patchedDocument, linearizable.documents.history);
  checkEachKey(simulation, transactedKeys, simulation.transacting.history);
  for (const history of linearizable.histories) {
    tally.judged('agreement', history.length);
    const problem = problemOfKey(history);
    if (problem === undefined) continue;
    // The age of a retry tells a proposer which receipts it needs only if their clocks agree.
    const isExcused = !simulation.isTimeSteady && problemOfKey([...history, ...retriesIn(history)]) === undefined;
    simulation.violatedUnless(
      isExcused ? 'wrong clocks hid the age of a retry' : undefined,
      'agreement',
      `${history[0]?.key}: ${problem}`,
    );
  }
}

function checkEachKey<S extends Defined, I, O extends Defined>(
  simulation: Simulation,
  model: Model<S, I, O>,
  operations: readonly (Operation<I, O> & { readonly key: string })[],
): void {
  for (const history of partitionBy(operations, ({ key }) => key)) {
    simulation.tally.judged('agreement', history.length);
    const problem = problemOf(model, history);
    if (problem !== undefined) simulation.violated('agreement', `${history[0]?.key}: ${problem}`);
  }
}

const problemOfKey = (history: readonly Asked[]): string | undefined =>
  staleRead(history) ?? problemOf(linearizableRegister, simplified(history));

/** Each further attempt, as a write of its own with an unknown outcome, and with an expiry of its own. */
function retriesIn(history: readonly (Asked & { readonly begun: number })[]): readonly Asked[] {
  return history.flatMap((write) => {
    const expiries = history.filter(({ input }) => input.kind === 'expire' && input.value === leaves(write));
    return Array.from({ length: write.begun - 1 }, () => [{ ...write, returned: undefined }, ...expiries]).flat();
  });
}

/**
 * A read of a value, or of none, after another write has certainly followed every write that may have left that. The
 * search for an order would find it too, but would blame the write.
 */
export function staleRead(history: readonly Asked[]): string | undefined {
  for (const read of history) {
    const { returned } = read;
    if (read.input.kind !== 'read' || returned?.output.kind !== 'value') continue;
    const { value } = returned.output;
    const followers = history.filter((one) => isWritten(one) && leaves(one) !== value && isBefore(one, read));
    const isFollowed = (atMost: number): boolean => followers.some(({ calledAt }) => calledAt > atMost);
    const sources = history.filter((one) => leaves(one) === value && one.calledAt < returned.at);
    const mayBeFirst = value === null && !isFollowed(Number.NEGATIVE_INFINITY);
    if (mayBeFirst || sources.some((one) => !isFollowed(one.returned?.at ?? Number.POSITIVE_INFINITY))) continue;
    return `a read from ${read.calledAt} to ${returned.at} shows ${value}, which another write had replaced`;
  }
  return undefined;
}

/** What is there after the operation, if it takes effect; undefined if it changes nothing. */
function leaves({ input, returned }: Asked): Held | undefined {
  if (input.kind === 'read' || returned?.output.kind === 'unmet') return undefined;
  return input.kind === 'expire' ? null : input.to;
}

const isWritten = ({ input, returned }: Asked): boolean =>
  returned !== undefined && (input.kind === 'swap' || returned.output.kind === 'written');
const isBefore = (one: Asked, other: Asked): boolean => one.returned !== undefined && one.returned.at < other.calledAt;

interface Seen {
  readonly group: MetadataGroup;
  role: string;
  term: number;
  lastIndex: number;
  lastTerm: number;
  applied: number;
}

/** Raft's promises, after every event: what each node's machine holds is compared with what any node ever held. */
export class RaftWatch {
  private safety = new RaftSafety();
  /** Set once a majority has gone back to copies. `raftIds`: the machines that still have the lost history. */
  private lost: { readonly safety: RaftSafety; readonly raftIds: Map<Machine, RaftId | undefined> } | undefined;
  private readonly seen = new Map<Machine, Seen>();
  private lastCommitted = 0;

  constructor(private readonly onCommitted: (command: Command) => void) {}

  /** Throws when a promise is broken. */
  look(machines: readonly Machine[]): void {
    for (const machine of machines) {
      const group = machine.node?.membership.metadata;
      if (group !== undefined) this.lookAt(machine, group);
    }
  }

  /**
   * Call it when folders are copied, and the result when they are put back. The promises then hold in two histories:
   * the copies continue from what was known now, and the intact machines from what is known then, until they leave it.
   */
  copy(): (intact: readonly Machine[]) => void {
    const copied = this.safety.copy();
    return (intact) => {
      const raftIds = new Map(intact.map((machine) => [machine, this.seen.get(machine)?.group.id]));
      this.lost = { safety: this.safety, raftIds };
      this.safety = copied;
    };
  }

  get leaders(): number {
    return this.safety.leadersSeen;
  }

  /** Whether a node's term is no lower than the other's, and its log as up to date (Raft paper 5.4.1). */
  isAsFar(machine: Machine, other: Machine): boolean {
    const [mine, its] = [this.seen.get(machine), this.seen.get(other)];
    if (mine === undefined || its === undefined || mine.term < its.term) return false;
    return mine.lastTerm > its.lastTerm || (mine.lastTerm === its.lastTerm && mine.lastIndex >= its.lastIndex);
  }

  /** A machine leaves the lost history under a new Raft id, or by applying an entry that only the other one has. */
  private safetyOf(machine: Machine, group: MetadataGroup): RaftSafety {
    const { lost, safety } = this;
    if (lost === undefined || lost.raftIds.get(machine) !== group.id) return safety;
    // biome-ignore lint/complexity/useLiteralKeys: TypeScript lets private members be read in this form only
    const { log } = group['raft']['raft'];
    const applied = { index: log.applied, term: log.termAt(log.applied) ?? log.snapshot.term };
    if (!safety.isCommitted(applied) || lost.safety.isCommitted(applied)) return lost.safety;
    lost.raftIds.delete(machine);
    this.seen.delete(machine);
    return safety;
  }

  private lookAt(machine: Machine, group: MetadataGroup): void {
    // The simulator is the one place that looks behind the product's doors.
    // biome-ignore lint/complexity/useLiteralKeys: TypeScript lets private members be read in this form only
    const raft = group['raft']['raft'];
    const { log, role, term } = raft;
    const safety = this.safetyOf(machine, group);
    let seen = this.seen.get(machine);
    if (seen?.group !== group) {
      seen = { group, role: '', term: 0, lastIndex: -1, lastTerm: -1, applied: log.snapshot.index };
      this.seen.set(machine, seen);
      safety.installs(machine.index, log.snapshot);
    }
    const isSame =
      seen.role === role && seen.term === term && seen.lastIndex === log.lastIndex && seen.lastTerm === log.lastTerm;
    if (!isSame) {
      // biome-ignore lint/complexity/useLiteralKeys: as above
      const [start, entries] = [log['start'] as EntryId, log['entries']];
      safety.holds(machine.index, { snapshot: start, entries });
      if (role === 'leader') safety.leads(machine.index, term, { snapshot: start, entries });
      Object.assign(seen, { role, term, lastIndex: log.lastIndex, lastTerm: log.lastTerm });
    }
    if (seen.applied !== log.applied) this.applied(machine, seen, group, safety);
  }

  private applied(machine: Machine, seen: Seen, group: MetadataGroup, safety: RaftSafety): void {
    // biome-ignore lint/complexity/useLiteralKeys: as above
    const { log, term } = group['raft']['raft'];
    // biome-ignore lint/complexity/useLiteralKeys: as above
    const entries = log['entries'];
    if (log.snapshot.index > seen.applied) {
      safety.installs(machine.index, log.snapshot);
      seen.applied = log.snapshot.index;
    }
    for (const entry of entries) {
      if (entry.index <= seen.applied || entry.index > log.applied) continue;
      safety.applies(machine.index, term, entry);
      if (entry.index <= this.lastCommitted) continue;
      this.lastCommitted = entry.index;
      const command = commandIn(entry);
      if (command !== undefined) this.onCommitted(command);
    }
    seen.applied = log.applied;
  }
}
