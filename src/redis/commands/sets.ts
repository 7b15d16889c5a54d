/** Commands on sets. A set without members does not exist. */
import { Members, type Reply } from '../reply.ts';
import type { Entry } from '../value.ts';
import { sample, scanReply } from './collections.ts';
import {
  ANY_NUMBER,
  asType,
  CommandError,
  changed,
  draftOf,
  type KeyCommands,
  numberIn,
  put,
  read,
  write,
} from './command.ts';

const NOTHING: ReadonlySet<string> = new Set();

const membersOf = (entry: Entry | undefined): ReadonlySet<string> => asType(entry, 'set')?.members ?? NOTHING;

const withMembers = (before: Entry | undefined, members: ReadonlySet<string>): Entry | undefined =>
  members.size === 0 ? undefined : changed(before, { type: 'set', members });

export const SET_COMMANDS: KeyCommands = {
  SADD: put(1, ANY_NUMBER, (before, call) => {
    const current = membersOf(before);
    const { size } = current;
    const members = draftOf(current, call);
    for (const member of call.args) members.add(member);
    const added = members.size - size;
    return [added, added === 0 ? before : withMembers(before, members)];
  }),
  SREM: put(1, ANY_NUMBER, (before, call) => {
    const members = draftOf(membersOf(before), call);
    const removed = call.args.filter((member) => members.delete(member)).length;
    return [removed, removed === 0 ? before : withMembers(before, members)];
  }),
  SPOP: write(0, 1, (before, call) => {
    const [count] = call.args;
    if (numberIn(count ?? '1') < 0) throw new CommandError('ERR value is out of range, must be positive');
    const members = draftOf(membersOf(before), call);
    const found = sample([...members], count, call.seed);
    for (const member of found) members.delete(member);
    const reply: Reply = count === undefined ? (found[0] ?? null) : new Members(found);
    return [reply, found.length === 0 ? before : withMembers(before, members)];
  }),
  SMEMBERS: read(0, 0, (before) => new Members([...membersOf(before)])),
  SISMEMBER: read(1, 1, (before, { args: [member = ''] }) => (membersOf(before).has(member) ? 1 : 0)),
  SMISMEMBER: read(1, ANY_NUMBER, (before, { args }) => {
    const members = membersOf(before);
    return args.map((member) => (members.has(member) ? 1 : 0));
  }),
  SCARD: read(0, 0, (before) => membersOf(before).size),
  SRANDMEMBER: read(0, 1, (before, { args: [count], seed }) => {
    const found = sample([...membersOf(before)], count, seed);
    return count === undefined ? (found[0] ?? null) : found;
  }),
  SSCAN: read(1, ANY_NUMBER, (before, call) => scanReply(membersOf(before).entries(), call, (member) => [member])),
};
