/** Commands on sets. A set without members does not exist. */

import { mapWithPages } from '../../../core/pages/page.ts';
import { Dictionary } from '../../../features/collections/types/dictionary.ts';
import type { Entry } from '../../../features/collections/types/value.ts';
import { Members, type Reply } from '../protocol/reply.ts';
import { numberIn } from './arguments.ts';
import { rangeReply, sample, scanReply } from './collections.ts';
import {
  ANY_NUMBER,
  asType,
  type KeyCommands,
  longRead,
  namingMembers,
  type Outcome,
  put,
  read,
  withCollection,
  write,
} from './command.ts';
import { CommandError } from './command-error.ts';

const membersOf = (entry: Entry | undefined): Dictionary => asType(entry, 'set')?.members ?? Dictionary.EMPTY;

/** Replies with the number of members that were added or removed. */
function changeTo(before: Entry | undefined, members: Dictionary): Outcome {
  const count = Math.abs(members.size - membersOf(before).size);
  return [count, count === 0 ? before : withCollection(before, { type: 'set', members })];
}

export const SET_COMMANDS: KeyCommands = {
  SADD: put(
    1,
    ANY_NUMBER,
    namingMembers((before, { args }) => changeTo(before, membersOf(before).with(args.map((member) => [member, ''])))),
  ),
  SREM: put(
    1,
    ANY_NUMBER,
    namingMembers((before, { args }) => changeTo(before, membersOf(before).without(args))),
  ),
  SPOP: write(0, 1, (before, { args: [count], seed }) => {
    if (numberIn(count ?? '1') < 0) throw new CommandError('ERR value is out of range, must be positive');
    const members = membersOf(before);
    const found = sample(members, count, seed).map(([member]) => member);
    const reply: Reply = count === undefined ? (found[0] ?? null) : new Members(found);
    return [reply, changeTo(before, members.without(found))[1]];
  }),
  SMEMBERS: longRead(0, 0, (before) => {
    const members = membersOf(before);
    return rangeReply(members, members.size, (from, to) => new Members(members.names(from, to)));
  }),
  SISMEMBER: read(1, 1, (before, { args: [member = ''] }) => (membersOf(before).has(member) ? 1 : 0)),
  SMISMEMBER: read(1, ANY_NUMBER, (before, { args }) => {
    const members = membersOf(before);
    return mapWithPages(args, (member) => (members.has(member) ? 1 : 0));
  }),
  SCARD: read(0, 0, (before) => membersOf(before).size),
  SRANDMEMBER: read(0, 1, (before, { args: [count], seed }) => {
    const found = sample(membersOf(before), count, seed).map(([member]) => member);
    return count === undefined ? (found[0] ?? null) : found;
  }),
  SSCAN: read(1, ANY_NUMBER, (before, call) => scanReply(membersOf(before), call, (member) => [member])),
};
