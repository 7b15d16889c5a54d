/** Commands on the connection and the node. They have no key, and reply immediately. */

import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Service } from '../../serving/service.ts';
import { CommandError, SYNTAX, unknownSubcommand, WrongArity } from '../commands/command-error.ts';
import { glob } from '../commands/glob.ts';
import { REDIS_VERSION } from '../discovery/redis-version.ts';
import type { InfoSource } from '../discovery/server-info.ts';
import { OK, Pairs, type Reply } from '../protocol/reply.ts';
import type { ScriptExchange } from '../scripts/script-exchange.ts';
import { compile } from '../scripts/script-plan.ts';
import type { Sentinel } from '../sentinel/sentinel.ts';
import type { Session } from './session.ts';

export interface SessionContext extends InfoSource {
  readonly clients: () => readonly string[];
  readonly session: Session;
  readonly scripts: ScriptExchange;
  readonly sentinel: Sentinel;
}

export type SessionCommand = (context: SessionContext, args: readonly string[]) => Reply;

const TOKEN_CHARS_MAX = 1024;

export const auth: SessionCommand = ({ service, session }, args) => {
  logIn(service, session, args.at(-2) ?? '', args.at(-1) ?? '');
  return OK;
};

export const select: SessionCommand = ({ session }, [database]) => {
  session.select(database);
  return OK;
};

export function allowReads(reads: 'stale' | 'current'): SessionCommand {
  return ({ session }) => {
    session.isReadOnly = reads === 'stale';
    return OK;
  };
}

export const config: SessionCommand = ({ session }, [word, ...patterns]) => {
  const name = word?.toUpperCase();
  session.hasSentServerCommand = true;
  if (patterns.some((pattern) => pattern.toLowerCase() === 'databases')) {
    session.expectsStandalone = true;
    session.hasAskedForDatabases = true;
  }
  const matching = (pattern: string) => SETTINGS.filter(([setting]) => glob(pattern.toLowerCase()).matches(setting));
  if (name === 'GET') return new Pairs(patterns.flatMap(matching).flat());
  if (name === 'RESETSTAT') return OK;
  throw unknownSubcommand('CONFIG', word);
};

/** Settings that tools query. Every write is on disk before its reply. */
const SETTINGS: readonly (readonly [name: string, value: string])[] = [
  ['appendonly', 'yes'],
  ['appendfsync', 'always'],
  ['databases', '16'],
  ['maxmemory', '0'],
  ['save', ''],
];

/** Libraries that detect clusters by themselves, by the names that they report. */
const CLUSTER_AWARE_LIBRARIES: readonly string[] = ['rueidis', 'valkey'];

/** `HELLO 3 AUTH user password SETNAME name`. A malformed option changes nothing. */
export function hello({ service, session }: SessionContext, [version, ...args]: readonly string[]): Reply {
  if (version !== undefined && version !== '2' && version !== '3')
    throw new CommandError(
      /^\d+$/.test(version)
        ? 'NOPROTO unsupported protocol version'
        : 'ERR Protocol version is not an integer or out of range',
    );
  let name: string | undefined;
  let login: readonly [user: string, password: string] | undefined;
  for (let at = 0; at < args.length; at++) {
    const option = args[at]?.toUpperCase();
    if (option === 'AUTH' && at + 2 < args.length) login = [args[++at] ?? '', args[++at] ?? ''];
    else if (option === 'SETNAME' && at + 1 < args.length) name = nameIn(args[++at]);
    else throw new CommandError(SYNTAX);
  }
  if (login !== undefined) logIn(service, session, ...login);
  if (!isLoggedIn(service, session))
    throw new CommandError(
      'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used',
    );
  session.name = name ?? session.name;
  if (version !== undefined) session.version = version === '2' ? 2 : 3;
  const facts = {
    server: 'redis',
    version: REDIS_VERSION,
    proto: session.version,
    id: session.id,
    mode: 'standalone',
    role: 'master',
    modules: [],
  };
  return new Pairs(Object.entries(facts).flat());
}

/** Authenticates the client. The user names the bucket, and the password is a token. Errors: `WRONGPASS`. */
function logIn(service: Service, session: Session, user: string, password: string): void {
  const { token, auth } = session;
  // A cluster without a secret accepts any password. A long one cannot be a token, and would only take memory.
  session.token = password.length > TOKEN_CHARS_MAX ? '' : password;
  session.auth = undefined;
  try {
    service.guard?.check(session);
    session.setUser(user);
  } catch (error) {
    session.token = token;
    session.auth = auth;
    if (error instanceof StoreError && error.code === 'unauthorized')
      throw new CommandError('WRONGPASS invalid username-password pair or user is disabled.');
    throw error;
  }
}

/** Whether the client may send commands. Each command also checks its own permission. */
export const isLoggedIn = ({ guard }: Pick<Service, 'guard'>, { auth }: Session): boolean =>
  guard === undefined || auth !== undefined || !guard.isSecured;

/** Returns whether the client may list others, from which it learns the names of buckets. */
function mayAdminister({ guard }: Service, session: Session): boolean {
  try {
    guard?.check(session, () => ({ kind: 'admin' }));
    return true;
  } catch (error) {
    if (error instanceof StoreError) return false;
    throw error;
  }
}

export function client({ service, session, clients }: SessionContext, [word, ...args]: readonly string[]): Reply {
  session.hasSentServerCommand = true;
  switch (word?.toUpperCase()) {
    case 'SETNAME':
      session.name = nameIn(args[0]);
      return OK;
    case 'GETNAME':
      return session.name === '' ? null : session.name;
    case 'ID':
      return session.id;
    case 'INFO':
      return describeClient(session);
    case 'LIST':
      return mayAdminister(service, session) ? clients().join('\n') : describeClient(session);
    case 'SETINFO':
      if (CLUSTER_AWARE_LIBRARIES.includes(args[1]?.toLowerCase() ?? '')) session.expectsStandalone = true;
      return OK;
    case 'NO-EVICT':
    case 'NO-TOUCH':
      return OK;
    default:
      throw unknownSubcommand('CLIENT', word);
  }
}

/** Validates a client name: it is part of lists with one line per client, and kept as long as the connection. */
function nameIn(name = ''): string {
  if (/^[!-~]{0,256}$/.test(name)) return name;
  throw new CommandError('ERR Client names cannot contain spaces, newlines or special characters.');
}

/** Fields without statistics. Some releases of redis-py fail if one is missing. */
const ZERO_STATS = 'age idle multi qbuf qbuf-free argv-mem obl oll omem tot-mem'
  .split(' ')
  .map((field) => `${field}=0`)
  .join(' ');

export function describeClient({ id, name, version, bucket, database, subscribed }: Session): string {
  const subscriptions = `sub=${subscribed.channel.size} psub=${subscribed.pattern.size} ssub=${subscribed.shard.size}`;
  return `id=${id} name=${name} resp=${version} db=${database} bucket=${bucket} ${subscriptions} ${ZERO_STATS}`;
}

export function script({ service, scripts }: SessionContext, [word, ...args]: readonly string[]): Reply {
  switch (word?.toUpperCase()) {
    case 'LOAD': {
      if (args[0] === undefined) throw new WrongArity('script|load');
      const sha = compile({ service, scripts }, args[0]);
      scripts.share(sha);
      return sha;
    }
    case 'EXISTS':
      return args.map((sha) => (scripts.get(sha) === undefined ? 0 : 1));
    case 'FLUSH':
      scripts.flush();
      return OK;
    case 'KILL':
      throw new CommandError('NOTBUSY No scripts in execution right now.');
    default:
      throw unknownSubcommand('SCRIPT', word);
  }
}
