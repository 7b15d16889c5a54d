/** The nodes as Redis clients see them: one for each address. */
import { createHash } from 'node:crypto';
import type { ClientNode } from '../../../admin/api.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { isInternalClient } from '../../serving/internal-clients.ts';
import type { Service } from '../../serving/service.ts';
import type { Session } from '../connection/session.ts';

export interface DiscoveryContext {
  readonly service: Service;
  readonly session: Session;
}

/** Ordered by number, so that all nodes reply the same. */
export function nodesFor(context: DiscoveryContext): readonly ClientNode[] {
  const { api, options } = context.service;
  return byAddress(api.clientNodes().map(addressing(context)), options.node);
}

/** Errors: not-ready if no node is ready, so that the client asks another one. */
export function requireReady({ api }: Service, nodes: readonly ClientNode[]): readonly ClientNode[] {
  if (nodes.some(({ isReady }) => isReady)) return nodes;
  throw new StoreError('not-ready', api.notReady() ?? 'this node reaches too few others: ask another one');
}

/** Returns a function that gives a node the address at which this client reaches it. */
export function addressing({ service, session }: DiscoveryContext): (node: ClientNode) => ClientNode {
  const own = service.api.clientNodes().find(({ id }) => id === service.options.node);
  return isInternalClient(own, session.caller) ? (node) => node : (node) => ({ ...node, ...node.announced });
}

/** Merges nodes with one address into the first, which is ready if any is. It has the id `self` if any has. */
export function byAddress(nodes: readonly ClientNode[], self: ClientNode['id']): readonly ClientNode[] {
  const merged = new Map<string, ClientNode>();
  for (const node of nodes) {
    const address = `${node.host} ${node.http}`;
    const first = merged.get(address) ?? node;
    merged.set(address, { ...first, id: node.id === self ? self : first.id, isReady: first.isReady || node.isReady });
  }
  return [...merged.values()];
}

/** A stable node ID. Clients expect 40 hexadecimal digits. */
export const nameOf = ({ api }: Service, { number }: ClientNode): string =>
  createHash('sha1').update(`${api.clusterId()} ${number}`).digest('hex');
