import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { NodeConfig } from '../platform/config/cluster-config.ts';

export async function localNodes<Node extends Pick<NodeConfig, 'host' | 'bind'>>(
  nodes: readonly Node[],
): Promise<readonly Node[]> {
  const own = new Set(Object.values(networkInterfaces()).flatMap((one = []) => one.map(({ address }) => address)));
  const isOwn = (address: string): boolean => own.has(address) || address.startsWith('127.') || address === '::1';
  const areHere = await Promise.all(
    nodes.map(async ({ host, bind }) => isOwn(bind) || (await addressesOf(host)).some(isOwn)),
  );
  return nodes.filter((_, index) => areHere[index]);
}

async function addressesOf(host: string): Promise<readonly string[]> {
  if (isIP(host) !== 0) return [host];
  const found = await lookup(host, { all: true }).catch(() => []);
  return found.map(({ address }) => address);
}
