import { type Command, connectResp, type RespConnection } from './resp.ts';
import {
  CONFLICT,
  NOT_FOUND,
  type Operation,
  type Session,
  type SessionOptions,
  type Store,
  type Way,
} from './store.ts';

const ONE: Way = { label: 'GET', parameter: 'any', strength: 'one' };
const AT_PRIMARY: Way = { label: 'GET at the primary', parameter: 'primary', strength: 'quorum' };
const SET: Way = { label: 'SET', parameter: '0', strength: 'one', replicas: 1 };
/** Keeps the benchmark's keys apart from whatever else the store has. */
export const PREFIX = 'bench/';
const TOO_FEW = 'too few replicas';

/**
 * A Redis primary and its replicas, `members` together, over RESP. A write goes to the primary wherever the session is;
 * with WAIT it is acknowledged when `others` have received it, which is not the same as having it on disk.
 */
export function redis(members: number, others = Math.floor(members / 2)): Store {
  const wait = { label: `SET, WAIT ${others}`, parameter: `${others}`, replicas: others + 1 };
  return {
    name: 'redis',
    reads: others === 0 ? [ONE] : [AT_PRIMARY, ONE],
    writes: others === 0 ? [SET] : [{ ...wait, strength: 'quorum' }, SET],
    dialect: undefined,
    open: openRedisSession,
    versionOf: async (address) => fieldOf(await answerTo(address, ['INFO', 'server']), 'redis_version'),
    durabilityOf: async (address) => {
      const info = await answerTo(address, ['INFO', 'persistence']);
      if (fieldOf(info, 'aof_enabled') !== '1') return 'no append-only file';
      const setting = await answerTo(address, ['CONFIG', 'GET', 'appendfsync']);
      // Name and value, one after the other.
      return `appendfsync ${Array.isArray(setting) ? setting[1] : setting}`;
    },
  };
}

export const redisUrl = (host = '', port = ''): string => `redis://${host.includes(':') ? `[${host}]` : host}:${port}`;

/** A line `name:value` of INFO's answer. */
function fieldOf(info: unknown, name: string): string {
  const value = new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(String(info))?.[1];
  if (value === undefined) throw new Error(`INFO says nothing of ${name}`);
  return value;
}

/**
 * Connects to one member, and to its primary if it is a replica. Reads and writes send a pipeline, with a command for
 * each of `keysOf`.
 */
export async function openRedisSession(
  address: string,
  { read, write, nextValue, timeoutMs, explain }: SessionOptions,
  keysOf = (key: string): readonly string[] => [key],
): Promise<Session> {
  const member = await connectResp(address, timeoutMs);
  // ROLE answers `master ...`, or `slave`, host and port of the primary.
  const [role, host, port] = String(await member.call('ROLE')).split(',');
  const opening = role === 'slave' ? connectResp(redisUrl(host, port), timeoutMs) : Promise.resolve(member);
  opening.catch(member.close);
  const primary = await opening;
  const close = (): void => {
    member.close();
    primary.close();
  };
  const wait: readonly Command[] = write.parameter === '0' ? [] : [['WAIT', write.parameter, `${timeoutMs}`]];
  const ask = async (at: RespConnection, operation: Operation, commands: readonly Command[], ifNull?: string) => {
    const replies = await at.ask(commands);
    if (typeof replies === 'string') return replies;
    const error = replies.find((reply) => reply instanceof Error);
    if (error !== undefined) {
      explain?.(operation, error.message);
      return error.message.split(' ')[0];
    }
    if (replies.includes(null)) return ifNull;
    return commands.at(-1) === wait[0] && Number(replies.at(-1)) < Number(write.parameter) ? TOO_FEW : undefined;
  };
  return {
    get isOpen() {
      return member.isOpen() && primary.isOpen();
    },
    async run(operation) {
      const { kind, key, ttlS } = operation;
      const commands = keysOf(key).map((one): Command => {
        if (kind === 'read' || kind === 'delete') return [kind === 'read' ? 'GET' : 'DEL', PREFIX + one];
        return ['SET', PREFIX + one, nextValue().bytes.toString('latin1'), ...(ttlS ? ['EX', `${ttlS}`] : [])];
      });
      if (kind === 'read') return ask(read.parameter === 'primary' ? primary : member, operation, commands, NOT_FOUND);
      if (kind !== 'read-modify-write') return ask(primary, operation, [...commands, ...wait]);
      // Optimistic: EXEC answers null when the key was written since WATCH.
      const watch = ['WATCH', 'GET'].map((name) => [name, PREFIX + key]);
      const failure = await ask(primary, operation, watch);
      return failure ?? ask(primary, operation, [['MULTI'], ...commands, ['EXEC'], ...wait], CONFLICT);
    },
    close,
  };
}

const TIMEOUT_MS = 5000;

export async function answerTo(address: string, command: Command): Promise<unknown> {
  const connection = await connectResp(address, TIMEOUT_MS);
  return connection.call(...command).finally(connection.close);
}
