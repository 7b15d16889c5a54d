import {
  CONFLICT,
  CONNECTION,
  type Failure,
  NOT_FOUND,
  type Operation,
  type Session,
  type SessionOptions,
  type Store,
  TIMEOUT,
  type Way,
} from './store.ts';

const ONE: Way = { label: 'GET', parameter: 'any', strength: 'one' };
const AT_PRIMARY: Way = { label: 'GET at the primary', parameter: 'primary', strength: 'quorum' };
const SET: Way = { label: 'SET', parameter: '0', strength: 'one', replicas: 1 };
const TOO_FEW = 'too few replicas';

/**
 * A Redis primary and its replicas, `members` together, over RESP. A write goes to the primary wherever the session is;
 * with WAIT it is acknowledged when a majority has received it, which is not the same as having it on disk.
 */
export function redis(members: number): Store {
  const others = Math.floor(members / 2);
  const wait = { label: `SET, WAIT ${others}`, parameter: `${others}`, replicas: others + 1 };
  return {
    name: 'redis',
    reads: others === 0 ? [ONE] : [AT_PRIMARY, ONE],
    writes: others === 0 ? [SET] : [{ ...wait, strength: 'quorum' }, SET],
    dialect: undefined,
    open: openSession,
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

/** A line `name:value` of INFO's answer. */
function fieldOf(info: unknown, name: string): string {
  const value = new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(String(info))?.[1];
  if (value === undefined) throw new Error(`INFO says nothing of ${name}`);
  return value;
}

type Client = Awaited<ReturnType<typeof openClient>>;
type Command = (string | Buffer)[];

/** With one member, and, where that is a replica, also with its primary for what only a primary does. */
async function openSession(address: string, options: SessionOptions): Promise<Session> {
  const { read, write, nextValue, timeoutMs, explain } = options;
  const clients = [await openClient(address, timeoutMs)];
  let isOpen = true;
  const close = (): void => {
    isOpen = false;
    for (const client of clients) if (client.isOpen) client.destroy();
  };
  try {
    // ROLE answers `master ...`, or `slave`, host and port of the primary.
    const [role] = await ask(clients[0], timeoutMs, ['ROLE']);
    const [name, host, port] = Array.isArray(role) ? role.map(String) : [];
    if (name === 'slave') clients.push(await openClient(`redis://${host}:${port}`, timeoutMs));
  } catch (error) {
    close();
    throw error;
  }
  for (const client of clients) client.on('error', close);
  const isEnough = (acknowledged: unknown): boolean => Number(acknowledged ?? 0) >= Number(write.parameter);
  const wait: readonly Command[] = write.parameter === '0' ? [] : [['WAIT', write.parameter, `${timeoutMs}`]];
  const send = async ({ kind, key, ttlS }: Operation): Promise<Failure | undefined> => {
    const primary = clients.at(-1);
    // Apart from whatever else the store keeps.
    const name = `bench/${key}`;
    if (kind === 'read') {
      const [value] = await ask(read.parameter === 'primary' ? primary : clients[0], timeoutMs, ['GET', name]);
      return value === null ? NOT_FOUND : undefined;
    }
    const set: Command = ['SET', name, nextValue().bytes, ...(ttlS === undefined ? [] : ['EX', `${ttlS}`])];
    if (kind !== 'read-modify-write') {
      const [, acknowledged] = await ask(primary, timeoutMs, kind === 'delete' ? ['DEL', name] : set, ...wait);
      return isEnough(acknowledged) ? undefined : TOO_FEW;
    }
    // Optimistic: EXEC answers null when the key was written since WATCH.
    await ask(primary, timeoutMs, ['WATCH', name], ['GET', name]);
    const [, , done, acknowledged] = await ask(primary, timeoutMs, ['MULTI'], set, ['EXEC'], ...wait);
    if (done === null) return CONFLICT;
    return isEnough(acknowledged) ? undefined : TOO_FEW;
  };
  return {
    get isOpen() {
      return isOpen;
    },
    run: (operation) =>
      send(operation).catch((error: Error) => {
        explain?.(operation, error.message);
        // An error that the server answered leaves the connection as it is; any other ends it.
        const code = /^[A-Z]+(?= )/.exec(error.message)?.[0];
        if (code === undefined) close();
        return code ?? (error instanceof LateError ? TIMEOUT : CONNECTION);
      }),
    close,
  };
}

const TIMEOUT_MS = 5000;

async function answerTo(address: string, command: Command): Promise<unknown> {
  const client = await openClient(address, TIMEOUT_MS);
  return ask(client, TIMEOUT_MS, command)
    .then(([answer]) => answer)
    .finally(() => client.destroy());
}

/**
 * RESP 2 and nothing said of the client: one command less on each new connection. A broken connection is not opened
 * again.
 */
async function openClient(address: string, timeoutMs: number) {
  // The package does not come with Quorate.
  const { createClient } = await import('@redis/client');
  const socket = { connectTimeout: timeoutMs, reconnectStrategy: false, noDelay: true } as const;
  const options = { url: address, RESP: 2, disableClientInfo: true, maintNotifications: 'disabled', socket } as const;
  const client = createClient(options);
  client.on('error', () => {});
  await client.connect();
  return client;
}

class LateError extends Error {}

/** All at once: one round trip. The client's own deadline for a command ends when it is sent. */
async function ask(client: Client | undefined, timeoutMs: number, ...commands: readonly Command[]): Promise<unknown[]> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new LateError(`no answer after ${timeoutMs} ms`)), timeoutMs);
  });
  const answers = Promise.all(commands.map((command) => client?.sendCommand(command)));
  return Promise.race([answers, late]).finally(() => clearTimeout(timer));
}
