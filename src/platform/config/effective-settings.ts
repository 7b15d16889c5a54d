import { isIPv6 } from 'node:net';
import { stringify } from 'yaml';
import type { PeerAddress } from '../contracts/ports.ts';
import type { ClusterConfig, NodeConfig } from './cluster-config.ts';
import { type Environment, INLINE_SECRET } from './environment.ts';
import { formatSetting, LIMIT_SETTINGS, type NumberSetting, TIMEOUT_SETTINGS } from './settings.ts';

/**
 * Writes a configuration as a cluster.yaml with all defaults, which means the same when it is read again. Settings
 * without a value are printed empty. It names the files of the secret and the TLS key, and never has their contents.
 */
export function effectiveSettings(config: ClusterConfig, environment: Environment): string {
  const { given, join, statsd, secret, limits, timeouts, nodes, partitions, replication, durability, ...rest } = config;
  // A node that joins gets these from its cluster, so the defaults of a new cluster would be misleading.
  const recorded = <T>(name: Parameters<typeof given.has>[0], value: T) =>
    join.length === 0 || given.has(name) ? value : undefined;
  const { cluster, tls, ...access } = rest;
  const settings = {
    cluster,
    partitions: recorded('partitions', partitions),
    replication: {
      n: recorded('replication.n', replication.n),
      r: recorded('replication.r', replication.r),
      w: recorded('replication.w', replication.w),
      sloppy: recorded('replication.sloppy', replication.sloppy),
    },
    durability: recorded('durability', durability),
    nodes: nodes.filter(({ id, group }) => group === undefined || group.id === id).map(entryOf),
    join: join.map(addressOf),
    secret: environment[INLINE_SECRET] ? `$${INLINE_SECRET}` : secret,
    tls,
    ...access,
    statsd: statsd && addressOf(statsd),
    limits: withUnits(LIMIT_SETTINGS, (name) => limits[name]),
    timeouts: withUnits(TIMEOUT_SETTINGS, (name) => timeouts[`${name}Ms`]),
  };
  return stringify(settings, { keepUndefined: true, nullStr: '', lineWidth: 0 });
}

/** The entry of the file to which this node is the first process. */
function entryOf({ id, zone, machine, weight, host, bind, announce, http, rpc, data, group }: NodeConfig) {
  const processes = group?.processes ?? 1;
  const port = group?.http ?? http;
  const announced = announce && addressOf({ host: announce.host, port: announce.port + port - http });
  return { id, zone, machine, weight, host, bind, announce: announced, http: port, rpc, processes, data };
}

const addressOf = ({ host, port }: PeerAddress): string => `${isIPv6(host) ? `[${host}]` : host}:${port}`;

function withUnits<Name extends string>(settings: Readonly<Record<Name, NumberSetting>>, read: (name: Name) => number) {
  const entries = (Object.keys(settings) as Name[]).map((name) => {
    const text = formatSetting(settings[name].unit, read(name));
    return [name, /^\d+$/.test(text) ? Number(text) : text];
  });
  return Object.fromEntries(entries);
}
