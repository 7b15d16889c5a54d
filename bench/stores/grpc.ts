import { type Call, GrpcConnection } from './grpc-connection.ts';
import { CONNECTION, type Failure, TIMEOUT } from './store.ts';

/** By address. As in etcd's own client, all callers share one connection to each member. */
const shared = new Map<string, { readonly connection: GrpcConnection; callers: number }>();

export type GrpcCaller = Awaited<ReturnType<typeof connectGrpc>>;

/**
 * Returns a caller that makes one call at a time, each with a deadline. A timeout closes that caller, but not the
 * others of its connection. Rejects if there is no connection after `timeoutMs`.
 */
export async function connectGrpc(address: string, timeoutMs: number) {
  const { connection, release } = share(address);
  let isClosed = false;
  let latest: Call | undefined;
  let isWaiting = false;
  let onTimeout = (): void => {};
  // One timer for all calls, which each of them restarts: a timer for each call costs more.
  const timer = setTimeout(() => onTimeout(), timeoutMs);
  const close = (why: Failure): void => {
    if (isClosed) return;
    isClosed = true;
    clearTimeout(timer);
    if (latest !== undefined) connection.cancel(latest, why);
    release();
  };
  const isReady = await new Promise<boolean>((resolve) => {
    onTimeout = () => resolve(false);
    void connection.ready.then(resolve);
  });
  if (!isReady) {
    close(CONNECTION);
    throw new Error(`no gRPC connection to ${address}`);
  }
  onTimeout = () => void (isWaiting && close(TIMEOUT));
  const isOpen = (): boolean => !isClosed && connection.isOpen;
  return {
    isOpen,
    close: () => close(CONNECTION),
    /** Sends a message of Latin-1 text. Resolves to the response, or to why there is none. */
    call(path: string, message: string): Promise<Buffer | Failure> {
      if (!isOpen()) return Promise.resolve(CONNECTION);
      timer.refresh();
      isWaiting = true;
      return new Promise((resolve) => {
        latest = connection.start(path, message, (result) => {
          isWaiting = false;
          resolve(result);
        });
      });
    },
  };
}

/** The last caller to release a connection closes it. */
function share(address: string) {
  const known = shared.get(address);
  const entry = known?.connection.isOpen ? known : { connection: new GrpcConnection(address), callers: 0 };
  shared.set(address, entry);
  entry.callers++;
  const release = (): void => {
    if (--entry.callers > 0) return;
    entry.connection.close();
    if (shared.get(address) === entry) shared.delete(address);
  };
  return { connection: entry.connection, release };
}
