import type { Location } from '../ring/location.ts';
import type { Member } from './cluster-state.ts';

type LocatedNode = Pick<Member, 'id' | 'zone' | 'host'> & { readonly machine?: string | undefined };

/**
 * Where the member runs. Members with the same host share a machine, unless they name theirs: in containers, the host
 * is the container's. The host of a restored member that has not started yet is unknown: it counts as alone.
 */
export function locationOf({ id, zone, machine, host }: LocatedNode): Location {
  return { zone, machine: machine ?? (host === '' ? id : canonicalHost(host)) };
}

/** Normalizes a host, so that each has one spelling. This machine's usual names become its usual address. */
export function canonicalHost(host: string): string {
  const name = host.includes(':') ? new URL(`http://[${host}]`).hostname : host.toLowerCase();
  return name === 'localhost' || name === '[::1]' ? '127.0.0.1' : name;
}
