import { isMiss, type Store } from './store.ts';

/** How often reads of a cache found a value. */
export interface Hits {
  reads: number;
  found: number;
}

/**
 * The same store as a cache: what is written expires after `ttlS`, if that is given, and a read that finds no value has
 * not failed.
 */
export function cached(store: Store, ttlS: number | undefined, hits: Hits): Store {
  return {
    ...store,
    dialect: undefined,
    open: async (address, options) => {
      const session = await store.open(address, options);
      return {
        get isOpen() {
          return session.isOpen;
        },
        async run(operation) {
          if (operation.kind !== 'read') return session.run({ ...operation, ttlS });
          const failure = await session.run(operation);
          if (failure !== undefined && !isMiss(failure)) return failure;
          hits.reads++;
          if (failure === undefined) hits.found++;
          return undefined;
        },
        close: () => session.close(),
      };
    },
  };
}
