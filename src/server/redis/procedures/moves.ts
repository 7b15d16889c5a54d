/** Commands that move or copy a value or member between keys. A moving one is briefly in both, never in neither. */

import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Condition } from '../../../core/condition.ts';
import { Dictionary } from '../../../features/collections/types/dictionary.ts';
import type { SiblingView } from '../../../replication/coordinator/api.ts';
import { asType } from '../commands/command.ts';
import { CommandError, SYNTAX } from '../commands/command-error.ts';
import { withEntries } from '../keys/stored-reads.ts';
import { sameValue } from '../keys/watched-key.ts';
import { Failure, OK, type Reply } from '../protocol/reply.ts';
import type { Content, Contents } from './contents.ts';
import type { KeyAccess, Procedure, ProcedureOf } from './procedure.ts';

type KeyPair = readonly [from: string, to: string];

export const renameKey: ProcedureOf = ([from = '', to = '']) => moving([from, to], OK, renamed([from, to], 'replace'));
export const renameIfMissing: ProcedureOf = ([from = '', to = '']) =>
  moving([from, to], 1, renamed([from, to], 'keep'));
export const moveMember: ProcedureOf = ([from = '', to = '', member = '']) =>
  moving([from, to], 1, withMember([from, to], member));

export const copyKey: ProcedureOf = ([from = '', to = '', ...options]) => {
  const option = options[0]?.toUpperCase();
  const isReplacing = options.length === 1 && option === 'REPLACE';
  if (option === 'DB') throw new CommandError('ERR COPY to another database is not supported');
  if (option !== undefined && !isReplacing) throw new CommandError(SYNTAX);
  if (from === to) throw new CommandError('ERR source and destination objects are the same');
  const run = async (keys: KeyAccess): Promise<Reply> => {
    const source = await keys.read(from);
    if (source === undefined) return 0;
    const written = await keys.write(to, keys.contents.copyOf(source), isReplacing ? undefined : { kind: 'absent' });
    return written === undefined ? 0 : 1;
  };
  return { reads: [from], writes: [to], run };
};

function moving(both: KeyPair, done: Reply, next: Next): Procedure {
  return { reads: both, writes: both, run: (keys) => move(keys, both, done, next) };
}

type Found = SiblingView | undefined;

/** The new content of both keys, or the reply if there is nothing to move. */
type Moved =
  | {
      readonly source: Content | undefined;
      readonly target: Content;
      /** The destination has the member already. It is written anyway, so that no other move undoes its own copy. */
      readonly isThere?: boolean;
    }
  | { readonly reply: Reply };

/** `replaced`: what the destination had before this move. `current`: what it has now. */
type Next = (contents: Contents, source: Found, replaced: Found, current: Found) => Moved | Promise<Moved>;

/** How often a paged value is copied while other clients change it. */
const COPIES_MAX = 3;
const OVERTAKEN = new Failure('TRYAGAIN other clients kept changing a large collection while it was copied');
const NOT_UNDONE = new Failure('ERR other clients changed both keys during the move: the destination may keep a copy');
/** How long and how often a move waits for another one of the same member. */
const YIELD_MS = 20;
const YIELDS_MAX = 25;

const ifUnchanged = (found: Found): Condition => sameValue(found?.dot);

/**
 * Writes the destination, then the source, each with compare-and-set. If another client has moved the source first, the
 * copy is undone. So if two clients move a value to different keys, only one of them succeeds.
 */
async function move(keys: KeyAccess, [from, to]: KeyPair, done: Reply, next: Next): Promise<Reply> {
  const destination = new Destination(keys, to);
  let [copies, yields] = [0, 0];
  let earlier: readonly Found[] = [];
  try {
    for (;;) {
      const found = await keys.readAll([from, to]);
      const [source, current] = found;
      destination.observe(current);
      const moved =
        copies < COPIES_MAX ? await next(keys.contents, source, destination.replaced, current) : { reply: OVERTAKEN };
      if ('reply' in moved) return (await destination.undo()) ? moved.reply : NOT_UNDONE;
      // Another client may be moving this member, and could not undo its copy if this one overtook it.
      const isBusy = found.some((one, at) => !isWrittenBy(one, earlier[at]?.dot));
      earlier = found;
      const mayOvertake = moved.isThere && !destination.isChanged && isBusy;
      if (mayOvertake && yields++ < YIELDS_MAX && (await keys.pause(YIELD_MS))) continue;
      if (moved.source === undefined && moved.target.staged !== undefined) copies++;
      const isCopied = await destination.write(moved.target, current, moved.isThere !== true);
      if (isCopied && (await keys.write(from, moved.source, ifUnchanged(source))) !== undefined) return done;
    }
  } catch (error) {
    // After an error of the store, the source may be gone, so the copy must stay.
    if (error instanceof CommandError && !(await destination.undo())) return NOT_UNDONE;
    throw error;
  } finally {
    destination.release?.();
  }
}

const isWrittenBy = (found: Found, dot: Dot | undefined): boolean =>
  found !== undefined && dot !== undefined && sameDot(found.dot, dot);

/**
 * What a move has done to its destination. It can undo that only until another client writes there. Removing just the
 * member would be wrong: that client may have moved the same member there, which would then be in neither set.
 */
class Destination {
  /** The latest version that this move has not written. */
  replaced: Found;
  /** Releases the pages of that version. */
  release: (() => void) | undefined;
  isChanged = false;
  private isUndoable = true;
  private written: Dot | undefined;

  constructor(
    private readonly keys: KeyAccess,
    private readonly name: string,
  ) {}

  observe(current: Found): void {
    if (isWrittenBy(current, this.written)) return;
    if (this.isChanged) this.isUndoable = false;
    this.release?.();
    this.replaced = current;
    this.release = current?.pages?.hold(current.value);
  }

  /** False if `current` has been replaced. */
  async write(content: Content, current: Found, isChange: boolean): Promise<boolean> {
    const result = await this.keys.write(this.name, content, ifUnchanged(current));
    if (result === undefined) return false;
    this.written = result.written?.dot;
    this.isChanged ||= isChange;
    return true;
  }

  /** False if a change remains. */
  async undo(): Promise<boolean> {
    if (!this.isChanged) return true;
    if (!this.isUndoable) return false;
    const { keys, name, replaced, written } = this;
    return (await keys.write(name, replaced && keys.contents.copyOf(replaced), sameValue(written))) !== undefined;
  }
}

function renamed([from, to]: KeyPair, existing: 'replace' | 'keep'): Next {
  return (contents, source, replaced) => {
    if (source === undefined) return { reply: new Failure('ERR no such key') };
    if (existing === 'keep' && replaced !== undefined) return { reply: 0 };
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
        isThere: joined.has(member),
      };
    });
}
