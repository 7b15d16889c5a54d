/** Commands that move or copy a value or member between keys. A moving one is briefly in both, never in neither. */
import type { SiblingView } from '../../coordinator/api.ts';
import { type Dot, sameDot } from '../../core/causality/dot.ts';
import { Dictionary } from '../../core/collections/dictionary.ts';
import type { Condition } from '../../core/paxos/linearizable-write.ts';
import { asType, CommandError, SYNTAX, wrongArity } from '../commands/command.ts';
import { Failure, OK, type Reply } from '../reply.ts';
import { withEntries } from '../stored-reads.ts';
import { sameValue } from '../watched-key.ts';
import type { Content, Contents } from './contents.ts';
import type { KeyAccess, ProcedureOf } from './procedure.ts';

export const MOVES: Readonly<Record<string, ProcedureOf>> = {
  RENAME: ([from, to, ...more], name) => {
    const keys = named(from, to, more, name);
    return { ...keys, run: (access) => move(access, keys.writes, OK, renamed(keys.writes, false)) };
  },
  RENAMENX: ([from, to, ...more], name) => {
    const keys = named(from, to, more, name);
    return { ...keys, run: (access) => move(access, keys.writes, 1, renamed(keys.writes, true)) };
  },
  SMOVE: ([from, to, member, ...more], name) => {
    if (member === undefined) throw wrongArity(name);
    const keys = named(from, to, more, name);
    return { ...keys, run: (access) => move(access, keys.writes, 1, withMember(keys.writes, member)) };
  },
  COPY: ([from, to, ...options], name) => {
    const { writes: both } = named(from, to, [], name);
    const isReplacing = options.length === 1 && options[0]?.toUpperCase() === 'REPLACE';
    if (options.length > 0 && !isReplacing)
      throw new CommandError(
        options[0]?.toUpperCase() === 'DB' ? 'ERR COPY to another database is not supported' : SYNTAX,
      );
    if (from === to) throw new CommandError('ERR source and destination objects are the same');
    return { reads: both.slice(0, 1), writes: both.slice(1), run: (access) => copy(access, both, isReplacing) };
  },
};

type KeyPair = readonly [from: string, to: string];

function named(from: string | undefined, to: string | undefined, more: readonly string[], name: string) {
  if (from === undefined || to === undefined || more.length > 0) throw wrongArity(name);
  const both: KeyPair = [from, to];
  return { reads: both, writes: both };
}

type Found = SiblingView | undefined;

/** The new content of both keys, or the reply if there is nothing to move. */
type Moved = { readonly source: Content | undefined; readonly target: Content } | { readonly reply: Reply };

/** `replaced`: what the destination had before this move. `current`: what it has now. */
type Next = (contents: Contents, source: Found, replaced: Found, current: Found) => Moved | Promise<Moved>;

/** How often a paged value is copied while other clients change it. */
const COPIES_MAX = 3;
const OVERTAKEN = new Failure('TRYAGAIN other clients kept changing a large collection while it was copied');

const ifUnchanged = (found: Found): Condition => sameValue(found?.dot);

/**
 * Writes the destination, then the source, each with compare-and-set. If another client has moved the source first, the
 * destination gets its old content back. So if two clients move a value to different keys, only one of them succeeds.
 */
async function move(keys: KeyAccess, [from, to]: KeyPair, done: Reply, next: Next): Promise<Reply> {
  let copied: Dot | undefined;
  let replaced: Found;
  let release: (() => void) | undefined;
  let copies = 0;
  try {
    for (;;) {
      const [source, current] = await keys.readAll([from, to]);
      const isOwn = copied !== undefined && current !== undefined && sameDot(current.dot, copied);
      if (!isOwn) {
        release?.();
        [replaced, release] = [current, current?.pages?.hold()];
      }
      const moved = copies < COPIES_MAX ? await next(keys.contents, source, replaced, current) : { reply: OVERTAKEN };
      if ('reply' in moved) {
        if (isOwn) await keys.write(to, replaced && keys.contents.copyOf(replaced), ifUnchanged(current));
        return moved.reply;
      }
      if (moved.source === undefined && moved.target.staged !== undefined) copies++;
      copied = (await keys.write(to, moved.target, ifUnchanged(current)))?.written?.dot;
      if (copied !== undefined && (await keys.write(from, moved.source, ifUnchanged(source))) !== undefined)
        return done;
    }
  } finally {
    release?.();
  }
}

function renamed([from, to]: KeyPair, isNew: boolean): Next {
  return (contents, source, replaced) => {
    if (source === undefined) return { reply: new Failure('ERR no such key') };
    if (isNew && replaced !== undefined) return { reply: 0 };
    return from === to ? { reply: OK } : { source: undefined, target: contents.copyOf(source) };
  };
}

function withMember([from, to]: KeyPair, member: string): Next {
  return (contents, source, _replaced, current) =>
    withEntries([source, current], 0, ([one, other]): Moved => {
      const members = asType(one, 'set')?.members;
      const joined = members && (asType(other, 'set')?.members ?? Dictionary.EMPTY);
      if (joined === undefined || members?.has(member) !== true) return { reply: 0 };
      if (from === to) return { reply: 1 };
      const rest = members.without([member]);
      return {
        source: rest.size === 0 ? undefined : contents.of({ type: 'set', members: rest }, source),
        target: contents.of({ type: 'set', members: joined.with([[member, '']]) }, current),
      };
    });
}

async function copy(keys: KeyAccess, [from, to]: KeyPair, isReplacing: boolean): Promise<Reply> {
  const source = await keys.read(from);
  if (source === undefined) return 0;
  const written = await keys.write(to, keys.contents.copyOf(source), isReplacing ? undefined : { kind: 'absent' });
  return written === undefined ? 0 : 1;
}
