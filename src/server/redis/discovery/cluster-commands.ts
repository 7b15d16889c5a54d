/** Discovery for clients of Redis Cluster. All nodes accept all keys, so each is a lone master. */

import type { ClientNode } from '../../../admin/api.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Service } from '../../serving/service.ts';
import { CommandError, unknownSubcommand, WrongArity } from '../commands/command-error.ts';
import { Pairs, type Reply } from '../protocol/reply.ts';
import { type DiscoveryContext, nameOf, nodesFor, requireReady } from './client-nodes.ts';
import { SLOTS, type SlotRange, slotOf, slotRanges } from './slots.ts';

/** For clients that would change their behaviour in a cluster: see `Session.expectsStandalone`. */
const DISABLED = 'ERR This instance has cluster support disabled';

export function cluster(context: DiscoveryContext, [word = '', key]: readonly string[]): Reply {
  const { service, session } = context;
  if (session.expectsStandalone) throw new CommandError(DISABLED);
  const nodes = nodesFor(context);
  const ranges = slotRanges(nodes);
  const subcommand = word.toUpperCase();
  if (['SLOTS', 'SHARDS', 'NODES'].includes(subcommand)) requireReady(service, nodes);
  const served = ranges.length > 0 ? SLOTS : 0;
  switch (subcommand) {
    case 'SLOTS':
      return ranges.map(({ from, to, node }) => [from, to, [node.host, node.http, nameOf(service, node), []]]);
    case 'SHARDS':
      return nodes.filter(({ isReady }) => isReady).map((node) => shard(service, node, rangesOf(node, ranges)));
    case 'NODES':
      return nodes.map((node) => `${line(service, node, rangesOf(node, ranges))}\n`).join('');
    case 'KEYSLOT':
      if (key === undefined) throw new WrongArity('cluster|keyslot');
      return slotOf(key);
    case 'MYID':
      return nameOf(service, ownNode(service, nodes));
    case 'INFO':
      return Object.entries({
        cluster_state: served > 0 ? 'ok' : 'fail',
        cluster_slots_assigned: SLOTS,
        cluster_slots_ok: served,
        cluster_slots_pfail: 0,
        cluster_slots_fail: SLOTS - served,
        cluster_known_nodes: nodes.length,
        cluster_size: nodes.length,
      })
        .map(([field, value]) => `${field}:${value}\r\n`)
        .join('');
    default:
      throw unknownSubcommand('CLUSTER', word);
  }
}

const ownNode = ({ options }: Service, nodes: readonly ClientNode[]): ClientNode => {
  const [first] = nodes;
  const own = nodes.find(({ id }) => id === options.node) ?? first;
  if (own === undefined) throw new StoreError('not-ready', 'no node is ready');
  return own;
};

const rangesOf = (node: ClientNode, ranges: readonly SlotRange[]): readonly SlotRange[] =>
  ranges.filter((range) => range.node === node);

function shard(service: Service, node: ClientNode, ranges: readonly SlotRange[]): Reply {
  const { host, http } = node;
  const facts = { id: nameOf(service, node), port: http, 'tls-port': http, ip: host, endpoint: host, role: 'master' };
  const state = { 'replication-offset': 0, health: 'online' };
  const own = new Pairs(Object.entries({ ...facts, ...state }).flat());
  return new Pairs(['slots', ranges.flatMap(({ from, to }) => [from, to]), 'nodes', [own]]);
}

function line(service: Service, node: ClientNode, ranges: readonly SlotRange[]): string {
  const { id, host, http, rpc, isReady } = node;
  const flags = [...(id === service.options.node ? ['myself'] : []), 'master', ...(isReady ? [] : ['fail'])].join();
  const slots = ranges.map(({ from, to }) => `${from}-${to}`);
  const link = isReady ? 'connected' : 'disconnected';
  return [nameOf(service, node), `${host}:${http}@${rpc}`, flags, '-', 0, 0, node.number, link, ...slots].join(' ');
}
