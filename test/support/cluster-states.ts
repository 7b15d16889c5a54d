/** Commands and states for tests. */

import type { DotSet } from '../../src/core/causality/dot-set.ts';
import { timestampAt } from '../../src/core/causality/timestamp.ts';
import { applyCommand } from '../../src/core/cluster/apply-command.ts';
import type { ClusterState, CommandResult } from '../../src/core/cluster/cluster-state.ts';
import type {
  BucketCommand,
  Command,
  CreateCommand,
  IncarnationCommand,
  RetireCommand,
  SettingsCommand,
} from '../../src/core/cluster/command.ts';
import { epoch, logIndex, memberNumber, nodeId, partition } from '../../src/core/ids.ts';
import { invariant } from '../../src/core/invariant.ts';

export const n1 = nodeId('n1');
export const n2 = nodeId('n2');

/** Three members n1..n3, four partitions, n = 3. */
export function createCommand(more: Partial<CreateCommand> = {}): CreateCommand {
  const numbers = [1, 2, 3].map(memberNumber);
  return {
    kind: 'create',
    cluster: 'test',
    clusterId: 'first',
    secret: new Uint8Array(32).fill(7),
    n: 3,
    settings: { r: 'quorum', w: 'quorum', durability: 'flush' },
    members: numbers.map((number) => ({
      ...{ id: nodeId(`n${number}`), number, zone: `z${number}`, weight: 1 },
      ...{ host: 'localhost', http: 8080 + number, rpc: 9080 + number },
    })),
    ownership: [numbers, numbers, numbers, numbers],
    ...more,
  };
}

export function incarnationCommand(
  start: string,
  attempts: readonly string[],
  more: Partial<IncarnationCommand> = {},
): IncarnationCommand {
  const addresses = { host: 'localhost', http: 8081, rpc: 9081 };
  return { kind: 'grant', member: n1, store: 'folder 1', start, attempts, addresses, protocol: 11, ...more };
}

export function settingsCommand(
  sequence: number,
  settings: SettingsCommand['settings'],
  start = 'a',
  member = n1,
): SettingsCommand {
  return { kind: 'settings', origin: { member, start, sequence }, settings };
}

export function bucketCommand(
  sequence: number,
  bucket: string,
  properties: BucketCommand['properties'],
  start = 'a',
): BucketCommand {
  return { kind: 'bucket', origin: { member: n1, start, sequence }, bucket, properties, stamp: timestampAt(sequence) };
}

/** Retires the first member's actors up to the grant `floor`. `entries` are those of partition 0. */
export function retireCommand(
  sequence: number,
  floor: number,
  entries: DotSet,
  more: Partial<RetireCommand> = {},
): RetireCommand {
  return {
    kind: 'retire',
    origin: { member: n1, start: 'b', sequence },
    member: memberNumber(1),
    floor: logIndex(floor),
    entries: new Map(entries.length === 0 ? [] : [[partition(0), entries]]),
    lives: [4, 0, 0].map((incarnation, i) => ({ member: memberNumber(i + 1), grant: logIndex(incarnation) })),
    ...more,
  };
}

/** Applies commands, and keeps the state and the results. */
export class History {
  state: ClusterState | undefined;
  readonly results: CommandResult[] = [];
  private index = 1;

  constructor(...commands: readonly Command[]) {
    for (const command of commands) this.apply(command);
  }

  apply(command: Command): CommandResult {
    const { state, result } = applyCommand(this.state, command, logIndex(++this.index));
    this.state = state;
    this.results.push(result);
    return result;
  }

  get present(): ClusterState {
    invariant(this.state !== undefined, 'a cluster was created');
    return this.state;
  }

  member(id: string): ClusterState['members'][number] {
    const member = this.present.members.find((candidate) => candidate.id === id);
    invariant(member !== undefined, `${id} is a member`);
    return member;
  }
}

export const done = (version: number): CommandResult => ({ kind: 'done', epoch: epoch(version) });
