/** The table of all commands: their arity, keys, flags and handler. */

import { ANY_NUMBER as ANY } from '../commands/command.ts';
import { timeReply } from '../commands/time-reply.ts';
import * as session from '../connection/session-commands.ts';
import { cluster } from '../discovery/cluster-commands.ts';
import { info, keyspaceSection, keyspaceWanted } from '../discovery/server-info.ts';
import * as space from '../keys/key-space.ts';
import { scan } from '../keys/scan.ts';
import { type Done, OK, Status } from '../protocol/reply.ts';
import type { SubscriptionKind } from '../pubsub/messages.ts';
import { type ScriptForm, scriptPlan } from '../scripts/script-plan.ts';
import { describeCommands } from './command-list.ts';
import type { CommandRunner, DatabaseScope } from './command-runner.ts';
import { type Arity, COUNTED_AT_SECOND, KEY_ROWS, type KeyRow } from './key-rows.ts';

type Flag =
  | 'before-login'
  /** Allowed while a RESP2 client has subscriptions. */
  | 'while-subscribed'
  /** It cannot be one of a key's steps, or would change the bucket of commands that are already queued. */
  | 'not-in-multi'
  /** Its handler rejects a wrong number of arguments, because that must also end the transaction. */
  | 'checks-arity'
  /** Successive ones are sent to other nodes as one batch. */
  | 'publishes'
  /** A connection that begins with this word as plain text is left to the HTTP server. */
  | 'not-first-inline';

/** Calls `done` exactly once, now or later, unless it throws. Errors: CommandError, StoreError. */
type Handler = (runner: CommandRunner, args: readonly string[], done: Done, name: string) => void;

export interface Command extends Partial<Pick<KeyRow, 'keys'>> {
  readonly arity: Arity;
  readonly flags: readonly Flag[];
  readonly run: Handler;
  /** The hashes of the scripts that it names. The node fetches those that it lacks before the command runs. */
  readonly hashesIn?: (args: readonly string[]) => readonly string[];
}

const row = (arity: Arity, run: Handler, ...flags: Flag[]): Command => ({ arity, flags, run });

function onKeys(name: string, keyRow: KeyRow): Command {
  const run: Handler = (runner, args, done) => runner.runOnKeys(keyRow, name, args, done);
  return { ...keyRow, run, flags: [] };
}

function onSession(arity: Arity, command: session.SessionCommand, ...flags: Flag[]): Command {
  return row(arity, (runner, args, done) => runner.runOnSession(command, args, done), ...flags);
}

function onDatabase(arity: Arity, command: space.SpaceCommand, scope: DatabaseScope = { access: 'read' }): Command {
  const run: Handler = (runner, args, done) => runner.runOnDatabase(command, scope, args, done);
  return row(arity, run, 'not-in-multi');
}

function evaluate(form: ScriptForm): Command {
  const run: Handler = (runner, args, done) =>
    runner.runPlan(scriptPlan(args, form, runner.deps), runner.pubsub.publishing(done));
  return {
    ...row([2, ANY], run),
    keys: COUNTED_AT_SECOND,
    ...(form.isHash && { hashesIn: (args) => args.slice(0, 1) }),
  };
}

function subscription(change: 'subscribe' | 'unsubscribe', kind: SubscriptionKind): Command {
  const run: Handler = ({ pubsub }, names, done) => pubsub.change(() => pubsub.subscriber[change](kind, names), done);
  return row([change === 'subscribe' ? 1 : 0, ANY], run, 'while-subscribed', 'not-in-multi');
}

/** Health checks take `PONG` to mean that keys are served. So it fails as `GET` does while the node starts. */
const ping: Handler = (runner, args, done) => {
  if (runner.pubsub.isInSubscribedMode) return done(['pong', args[0] ?? '']);
  runner.deps.buckets.checkStarted(runner.session.bucket);
  runner.runOnSession(() => args[0] ?? new Status('PONG'), args, done);
};

const serverInfo: Handler = (runner, args, done) => {
  const { deps, session, transaction } = runner;
  const wanted = transaction === undefined ? keyspaceWanted(args) : 'none';
  if (wanted === 'exact')
    return runner.runOnDatabase(space.infoWithKeys, { access: 'read', isForAll: true }, args, done);
  const text = (): string => info({ ...deps, session }, args);
  if (wanted === 'none') return runner.runOnSession(text, args, done);
  // Composed now, because later commands may change the session.
  const local = text();
  void deps.keyCounts.of(session).then((counts) => done(counts ? `${local}\r\n${keyspaceSection(counts)}` : local));
};

const ROWS: Readonly<Record<string, Command>> = {
  ...Object.fromEntries(Object.entries(KEY_ROWS).map(([name, keyRow]) => [name, onKeys(name, keyRow)])),
  EVAL: evaluate({ isHash: false, isReadOnly: false }),
  EVALSHA: evaluate({ isHash: true, isReadOnly: false }),
  EVAL_RO: evaluate({ isHash: false, isReadOnly: true }),
  EVALSHA_RO: evaluate({ isHash: true, isReadOnly: true }),

  PING: row([0, 1], ping, 'while-subscribed'),
  ECHO: onSession([1, 1], (_, [text = '']) => text),
  HELLO: onSession([0, ANY], session.hello, 'before-login', 'not-in-multi', 'not-first-inline'),
  AUTH: onSession([1, 2], session.auth, 'before-login', 'not-in-multi'),
  SELECT: onSession([1, 1], session.select, 'not-in-multi'),
  RESET: row([0, 0], (runner, _, done) => done(runner.reset()), 'before-login', 'while-subscribed'),
  READONLY: onSession([0, 0], session.allowReads('stale')),
  READWRITE: onSession([0, 0], session.allowReads('current')),
  CLIENT: onSession([1, ANY], session.client),
  COMMAND: onSession([0, ANY], (_, args) => describeCommands(COMMANDS, args)),
  CONFIG: onSession([1, ANY], session.config),
  INFO: row([0, ANY], serverInfo),
  ROLE: onSession([0, 0], () => ['master', 0, []]),
  TIME: onSession([0, 0], ({ service }) => timeReply(service.api.nowMs())),
  SCRIPT: {
    ...row([1, ANY], (runner, args, done) => runner.runOnSession(session.script, args, runner.onceShared(done))),
    hashesIn: ([word, ...hashes]) => (word?.toUpperCase() === 'EXISTS' ? hashes : []),
  },
  CLUSTER: onSession([1, ANY], cluster),
  SENTINEL: onSession([1, ANY], (context, args) => context.sentinel.run(context.session, args)),
  // Clients of a cluster send it before a redirected command.
  ASKING: onSession([0, 0], () => OK),
  QUIT: row([0, ANY], (runner, _, done) => runner.quit(done), 'before-login', 'while-subscribed'),

  SUBSCRIBE: subscription('subscribe', 'channel'),
  PSUBSCRIBE: subscription('subscribe', 'pattern'),
  SSUBSCRIBE: subscription('subscribe', 'shard'),
  UNSUBSCRIBE: subscription('unsubscribe', 'channel'),
  PUNSUBSCRIBE: subscription('unsubscribe', 'pattern'),
  SUNSUBSCRIBE: subscription('unsubscribe', 'shard'),
  PUBLISH: row([2, 2], (runner, args, done, name) => runner.publish(name, args, done), 'publishes'),
  SPUBLISH: row([2, 2], (runner, args, done, name) => runner.publish(name, args, done), 'publishes'),
  PUBSUB: row([1, ANY], ({ pubsub }, args, done) => pubsub.introspect(args, done), 'not-in-multi'),

  SCAN: onDatabase([1, ANY], scan),
  KEYS: onDatabase([1, 1], space.keys),
  DBSIZE: onDatabase([0, 0], space.countKeys),
  RANDOMKEY: onDatabase([0, 0], space.randomKey),
  FLUSHDB: onDatabase([0, 1], space.flush, { access: 'write' }),
  FLUSHALL: onDatabase([0, 1], space.flush, { access: 'write', isForAll: true }),

  MULTI: row([0, 0], (runner, _, done) => done(runner.multi())),
  EXEC: row([0, 0], (runner, args, done) => runner.exec(args, done), 'checks-arity', 'not-first-inline'),
  DISCARD: row([0, 0], (runner, _, done) => done(runner.discard()), 'not-first-inline'),
  WATCH: { ...KEY_ROWS.WATCH, ...row([1, ANY], (runner, keys, done) => runner.watch(keys, done)) },
  UNWATCH: row([0, 0], (runner, _, done) => done(runner.unwatch()), 'not-first-inline'),
  WAIT: row([2, 2], (runner, args, done) => runner.wait(args, done), 'not-first-inline'),
};

/** By upper-case name, in the order in which `COMMAND` lists them. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map(Object.entries(ROWS));
