import type { Announcement, ClientAddress, Member } from './cluster-state.ts';

export const isSameAddress = (one: ClientAddress | undefined, other: ClientAddress | undefined): boolean =>
  one?.host === other?.host && one?.http === other?.http;

export const isSameAnnouncement = (one: Announcement, other: Announcement): boolean =>
  isSameAddress(one.announced, other.announced) && one.sharedPort === other.sharedPort;

export const withoutAnnouncement = ({ announced: _, sharedPort: __, ...member }: Member): Member => member;

/** The member's addresses, with the port that its machine's processes share in place of its own. */
export function machineAddresses(member: Member): ClientAddress & Pick<Announcement, 'announced'> {
  const { host, http, announced, sharedPort = http } = member;
  if (announced === undefined) return { host, http: sharedPort };
  return { host, http: sharedPort, announced: { host: announced.host, http: announced.http + sharedPort - http } };
}
