import type { Service } from '../../serving/service.ts';
import type { WaitingClients } from '../blocking/waiting-clients.ts';
import type { Session } from '../connection/session.ts';
import { REDIS_VERSION } from './redis-version.ts';

export interface InfoSource {
  readonly service: Service;
  readonly session?: Pick<Session, 'expectsSentinel'>;
  readonly clients: () => readonly string[];
  readonly waiting: Pick<WaitingClients, 'count'>;
}

type Fields = Readonly<Record<string, string | number>>;

const ALL_SECTIONS = ['all', 'everything'];

/** Libraries wait while `loading` is 1, and read the version. The rest is human-readable information. */
const SECTIONS: Readonly<Record<string, (context: InfoSource) => Fields>> = {
  Server: ({ service: { options }, session }) => ({
    redis_version: REDIS_VERSION,
    quorate_version: options.version,
    quorate_node: options.node,
    redis_mode: session?.expectsSentinel ? 'sentinel' : 'standalone',
    arch_bits: 64,
  }),
  Clients: ({ clients, waiting }) => ({ connected_clients: clients().length, blocked_clients: waiting.count }),
  Persistence: ({ service: { api } }) => ({
    loading: api.notServing() === undefined || api.notReady() === undefined ? 0 : 1,
    aof_enabled: 1,
  }),
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  /** Programs for a single server reject a cluster, or use only one database. */
  Cluster: () => ({ cluster_enabled: 0 }),
};

/** Counting keys needs other nodes, like `DBSIZE`. Libraries send `INFO` on each connect, and must not wait for that. */
export const wantsKeyspace = (requested: readonly string[]): boolean =>
  requested.some((word) => ['keyspace', ...ALL_SECTIONS].includes(word.toLowerCase()));

/** `keyspace`: number of keys by database. */
export function info(
  context: InfoSource,
  requested: readonly string[],
  keyspace?: ReadonlyMap<number, number>,
): string {
  const words = requested.map((word) => word.toLowerCase());
  const isForAll = words.length === 0 || words.some((word) => word === 'default' || ALL_SECTIONS.includes(word));
  const sections = Object.entries(SECTIONS).flatMap(([name, fields]) =>
    isForAll || words.includes(name.toLowerCase()) ? [section(name, fields(context))] : [],
  );
  if (keyspace !== undefined) {
    // Clients expect three numbers. Expiring keys are not counted.
    const used = Array.from(keyspace, ([database, keys]) => [`db${database}`, `keys=${keys},expires=0,avg_ttl=0`]);
    sections.push(section('Keyspace', Object.fromEntries(used)));
  }
  return sections.join('\r\n');
}

const section = (name: string, fields: Fields): string =>
  [`# ${name}`, ...Object.entries(fields).map(([field, value]) => `${field}:${value}`), ''].join('\r\n');
