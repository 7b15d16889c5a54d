import type { EntryId } from '../../../src/core/raft/types.ts';
import type { MetadataGroup } from '../../../src/membership/metadata-group.ts';
import { RaftSafety } from '../../raft/raft-safety.ts';
import type { RegisterCall } from '../clients.ts';
import {
  type Held,
  linearizableRegister,
  type RegisterInput,
  type RegisterOutput,
} from '../linearizability/agreed-register.ts';
import { checkLinearizable, describeViolation } from '../linearizability/check-linearizable.ts';
import { type Operation, type SettingsInput, type SettingsOutput, settingsRegister } from '../linearizability/model.ts';
import type { Machine } from '../machine.ts';
import { RECOVERED } from '../recoveries.ts';
import type { Simulation } from '../simulation.ts';

/** Changes of a bucket's properties and fresh reads of them are linearizable, whoever leads and whatever is lost. */
export function checkMetadata(simulation: Simulation): void {
  const { clients, tally } = simulation;
  // What the lost group changed behind the end of the folder's log is lost with it.
  if (tally.count(RECOVERED) > 0) return;
  const history = clients.register.flatMap(operationOf);
  if (history.length === 0) return;
  tally.judged('metadata', history.length);
  const model = settingsRegister(simulation.config.limits.valueBytes);
  const verdict = checkLinearizable(model, history);
  if (verdict.kind === 'unknown') tally.note('a metadata history was too long to judge');
  if (verdict.kind === 'violation') simulation.violated('metadata', describeViolation(model, verdict));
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

/** Reads and writes of each key in a bucket that refuses conflicts are linearizable. */
export function checkLinearizableKeys(simulation: Simulation): void {
  const { linearizable, tally } = simulation;
  // What only lost folders had is lost with them.
  if (tally.count(RECOVERED) > 0) return;
  for (const history of linearizable.histories) {
    const key = history[0]?.key;
    tally.judged('agreement', history.length);
    const stale = staleRead(history);
    if (stale !== undefined) {
      simulation.violated('agreement', `${key}: ${stale}`);
      continue;
    }
    const verdict = checkLinearizable(linearizableRegister, history);
    if (verdict.kind === 'unknown') tally.note('the history of an agreed key was too long to judge');
    if (verdict.kind === 'violation')
      simulation.violated('agreement', `${key}: ${describeViolation(linearizableRegister, verdict)}`);
  }
}

/**
 * A read of a value, or of none, after another write has certainly followed every write that may have left that. The
 * search for an order would find it too, but may take too long where the outcome of many writes is unknown.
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
  private readonly safety = new RaftSafety();
  private readonly seen = new Map<Machine, Seen>();

  /** Throws when a promise is broken. */
  look(machines: readonly Machine[]): void {
    for (const machine of machines) {
      const group = machine.node?.membership.metadata;
      if (group !== undefined) this.lookAt(machine, group);
    }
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

  private lookAt(machine: Machine, group: MetadataGroup): void {
    // The simulator is the one place that looks behind the product's doors.
    // biome-ignore lint/complexity/useLiteralKeys: TypeScript lets private members be read in this form only
    const raft = group['raft']['raft'];
    const { log, role, term } = raft;
    let seen = this.seen.get(machine);
    if (seen?.group !== group) {
      seen = { group, role: '', term: 0, lastIndex: -1, lastTerm: -1, applied: log.snapshot.index };
      this.seen.set(machine, seen);
      this.safety.installs(machine.index, log.snapshot);
    }
    const isSame =
      seen.role === role && seen.term === term && seen.lastIndex === log.lastIndex && seen.lastTerm === log.lastTerm;
    if (!isSame) {
      // biome-ignore lint/complexity/useLiteralKeys: as above
      const [start, entries] = [log['start'] as EntryId, log['entries']];
      this.safety.holds(machine.index, { snapshot: start, entries });
      if (role === 'leader') this.safety.leads(machine.index, term, { snapshot: start, entries });
      Object.assign(seen, { role, term, lastIndex: log.lastIndex, lastTerm: log.lastTerm });
    }
    if (seen.applied !== log.applied) this.applied(machine, seen, group);
  }

  private applied(machine: Machine, seen: Seen, group: MetadataGroup): void {
    // biome-ignore lint/complexity/useLiteralKeys: as above
    const { log, term } = group['raft']['raft'];
    // biome-ignore lint/complexity/useLiteralKeys: as above
    const entries = log['entries'];
    if (log.snapshot.index > seen.applied) {
      this.safety.installs(machine.index, log.snapshot);
      seen.applied = log.snapshot.index;
    }
    for (const entry of entries) {
      if (entry.index <= seen.applied || entry.index > log.applied) continue;
      this.safety.applies(machine.index, term, entry);
    }
    seen.applied = log.applied;
  }
}
