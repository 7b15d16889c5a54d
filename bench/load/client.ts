import { setTimeout as pause } from 'node:timers/promises';
import {
  CONNECTION,
  type Failure,
  type Operation,
  type Session,
  type SessionOptions,
  type Store,
} from '../stores/store.ts';

export interface ClientOptions {
  readonly store: Store;
  readonly addresses: readonly string[];
  readonly session: SessionOptions;
}

const RETRY_MS = 100;

export type Client = ReturnType<typeof clientOf>;

/**
 * One user of the store, with one connection. When that breaks it goes to the next member, as a user who knows several
 * addresses does. `number`: of this client; clients are spread over the members in turn.
 */
export function clientOf({ store, addresses, session: options }: ClientOptions, number: number) {
  let member = number;
  let session: Session | undefined;
  let isClosed = false;

  /**
   * To the next member that can be reached. Undefined, after a pause: there was none, and asking again at once would
   * only keep the machine busy.
   */
  const connect = async (): Promise<Session | undefined> => {
    if (session?.isOpen) return session;
    // A broken session may still have connections to other members.
    session?.close();
    for (let attempt = 0; attempt < addresses.length && !isClosed; attempt++) {
      try {
        session = await store.open(addresses[member % addresses.length] ?? '', options);
        if (isClosed) session.close();
        return session;
      } catch {
        member++;
      }
    }
    await pause(RETRY_MS);
    return undefined;
  };

  return {
    connect,
    /**
     * Undefined: it succeeded. Never rejects. Ends by the session's deadline, and that again for each member where
     * there is no connection at first.
     */
    async run(operation: Operation): Promise<Failure | undefined> {
      const open = session?.isOpen ? session : await connect();
      if (open === undefined) return CONNECTION;
      const failure = await open.run(operation);
      if (!open.isOpen) member++;
      return failure;
    },
    close(): void {
      isClosed = true;
      session?.close();
    },
  };
}

export const clientsOf = (options: ClientOptions, connections: number): Client[] =>
  Array.from({ length: connections }, (_, number) => clientOf(options, number));

export const connectClients = (options: ClientOptions, connections: number): Promise<readonly Client[]> =>
  connectAll(clientsOf(options, connections), options);

/** Closes all clients, and rejects, if one of them cannot connect. */
export async function connectAll(clients: readonly Client[], { store, addresses }: Omit<ClientOptions, 'session'>) {
  const sessions = await Promise.all(clients.map((client) => client.connect()));
  if (!sessions.includes(undefined)) return clients;
  for (const client of clients) client.close();
  throw cannotConnect(store, addresses);
}

/** Returns the addresses that accept a connection now. Rejects if none does. */
export async function reachable({ store, addresses, session }: ClientOptions): Promise<readonly string[]> {
  const attempts = await Promise.allSettled(addresses.map(async (one) => (await store.open(one, session)).close()));
  const found = addresses.filter((_, i) => attempts[i]?.status === 'fulfilled');
  if (found.length === 0) throw cannotConnect(store, addresses);
  return found;
}

const cannotConnect = ({ name }: Store, addresses: readonly string[]): Error =>
  new Error(`cannot connect to ${name} at ${addresses.join(', ')}`);
