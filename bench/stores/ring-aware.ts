import { credentialsOf } from '../../src/client/requests/credentials.ts';
import { fetchRing, RingRouter } from '../../src/client/routing/ring-router.ts';
import { accessTo } from '../cluster/operator.ts';
import { BUCKET } from './quorate.ts';
import { CONNECTION, type Session, type Store } from './store.ts';

/**
 * The same cluster, asked by clients that know who owns which key. Undefined where it has a single node, or members
 * elsewhere than at `addresses`: other clients could not be held against these. Rejects when the ring cannot be
 * fetched.
 */
export async function ringAware(store: Store, addresses: readonly string[]): Promise<Store | undefined> {
  if (addresses.length === 1) return undefined;
  const ring = await fetchRing(addresses, credentialsOf(accessTo(addresses)));
  if (ring.urls.length === 1 || ring.urls.some((url) => !addresses.includes(url))) return undefined;
  const router = new RingRouter(addresses, { ring });
  return {
    ...store,
    dialect: undefined,
    open: async (_address, options) => {
      const opening = ring.urls.map(async (url) => [url, await store.open(url, options)] as const);
      const opened = await Promise.allSettled(opening);
      const sessions = new Map(opened.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
      if (sessions.size === 0) throw new Error(`no connection to any of ${ring.urls.join(', ')}`);
      return ringAwareSession(sessions, router, store.bucket ?? BUCKET);
    },
  };
}

/** One operation at a time, with a connection to each node. It goes on with the others when one breaks. */
function ringAwareSession(sessions: ReadonlyMap<string, Session>, router: RingRouter, bucket: string): Session {
  return {
    get isOpen() {
      return [...sessions.values()].some(({ isOpen }) => isOpen);
    },
    async run(operation) {
      const { kind, key } = operation;
      const prefersFirstOwner = kind === 'update' || kind === 'insert';
      for (const url of router.urlsFor({ bucket, key, prefersFirstOwner })) {
        const session = sessions.get(url);
        if (session?.isOpen) return session.run(operation);
      }
      return CONNECTION;
    },
    close() {
      for (const session of sessions.values()) session.close();
    },
  };
}
