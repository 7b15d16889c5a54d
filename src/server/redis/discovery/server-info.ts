import type { Service } from '../../serving/service.ts';
import type { WaitingClients } from '../blocking/waiting-clients.ts';
import type { Session } from '../connection/session.ts';
import type { RedisMetrics } from '../metrics.ts';
import { REDIS_VERSION } from './redis-version.ts';

export interface InfoSource {
  readonly service: Service;
  readonly session?: Pick<Session, 'expectsSentinel'>;
  readonly metrics: Pick<RedisMetrics, 'connections' | 'accepted' | 'commandCount'>;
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
    uptime_in_seconds: Math.floor(process.uptime()),
    uptime_in_days: Math.floor(process.uptime() / 86_400),
  }),
  Clients: ({ metrics, waiting }) => ({ connected_clients: metrics.connections(), blocked_clients: waiting.count }),
  /** That of the node's process. The data is on disk, and is never evicted. */
  Memory: () => {
    const bytes = process.memoryUsage.rss();
    return {
      used_memory: bytes,
      used_memory_human: `${(bytes / 1024 ** 2).toFixed(2)}M`,
      used_memory_rss: bytes,
      maxmemory_policy: 'noeviction',
    };
  },
  Persistence: ({ service: { api } }) => ({
    loading: api.notServing() === undefined || api.notReady() === undefined ? 0 : 1,
    rdb_bgsave_in_progress: 0,
    aof_enabled: 1,
    aof_rewrite_in_progress: 0,
  }),
  Stats: ({ metrics }) => ({
    total_connections_received: metrics.accepted,
    total_commands_processed: metrics.commandCount,
  }),
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  /** Programs for a single server reject a cluster, or use only one database. */
  Cluster: () => ({ cluster_enabled: 0 }),
};

/** An exact count waits for other nodes, like `DBSIZE`. Libraries send a plain `INFO` on each connect, and must not. */
export function keyspaceWanted(requested: readonly string[]): 'exact' | 'recent' | 'none' {
  const words = requested.map((word) => word.toLowerCase());
  if (words.some((word) => word === 'keyspace' || ALL_SECTIONS.includes(word))) return 'exact';
  return words.length === 0 || words.includes('default') ? 'recent' : 'none';
}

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
  if (keyspace !== undefined) sections.push(keyspaceSection(keyspace));
  return sections.join('\r\n');
}

export function keyspaceSection(keyspace: ReadonlyMap<number, number>): string {
  // Clients expect three numbers. Expiring keys are not counted.
  const used = Array.from(keyspace, ([database, keys]) => [`db${database}`, `keys=${keys},expires=0,avg_ttl=0`]);
  return section('Keyspace', Object.fromEntries(used));
}

const section = (name: string, fields: Fields): string =>
  [`# ${name}`, ...Object.entries(fields).map(([field, value]) => `${field}:${value}`), ''].join('\r\n');
