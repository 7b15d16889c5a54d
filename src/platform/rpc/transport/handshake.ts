/**
 * The first frame of each side of a new connection. Messages follow only once both are accepted.
 *
 * ```
 * dialer    hello   [u32 magic][version][least][cluster][cluster identity][from][to][run id][u8 purpose][host][port]
 * acceptor  reply   [u32 magic][version][1][least][cluster][cluster identity][from][run id]
 *                or [u32 magic][version][0][reason][u8 cause][u8 whether the acceptor is confirmed]
 * ```
 * 1. `version` is the latest protocol version that the sender speaks, and `least` the lowest. The connection uses the
 *    highest common one ({@link commonVersion}). Hello and reply are only extended at their end, and a node skips what
 *    later versions have added. So nodes without a common version can still report which of them is too old.
 * 2. The acceptor learns who dials, and that it is the node that was meant. The dialer learns the same of the acceptor.
 * 3. Nodes of two clusters never get beyond this, whatever the names of the clusters ({@link relationOf}).
 * 4. This detects mistakes: a wrong cluster, folder or address, an old list of members. The secret protects against
 *    attackers (peer-encryption.ts). Without one, only the nodes may be able to reach this port.
 */

import { ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type ClusterIdentity, describeIdentity, relationOf } from '../../../core/cluster/cluster-identity.ts';
import { type NodeId, nodeId } from '../../../core/ids.ts';
import type { PeerAddress, PeerRejection } from '../../contracts/ports.ts';
import { PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, RELEASE_MIN } from '../protocol.ts';

export interface ProtocolVersions {
  readonly least: number;
  readonly latest: number;
}

export interface OwnVersions extends ProtocolVersions {
  /** The first release that speaks `least`. */
  readonly release: string;
}

export const OWN_VERSIONS: OwnVersions = {
  least: PROTOCOL_VERSION_MIN,
  latest: PROTOCOL_VERSION,
  release: RELEASE_MIN,
};

/** The highest version that both nodes speak, or undefined. Both sides get the same result. */
export function commonVersion(one: ProtocolVersions, other: ProtocolVersions): number | undefined {
  const latest = Math.min(one.latest, other.latest);
  return latest >= Math.max(one.least, other.least) ? latest : undefined;
}

/** Explains which of two nodes to upgrade. A later release names the target when it rejects this node. */
function noCommonVersion({ node, versions: own }: Identity, other: string, theirs: ProtocolVersions): string {
  const advice = isTooOld(theirs, own) ? `${other} to release ${own.release} first` : node;
  return `${node} speaks protocol version ${rangeOf(own)}, and ${other} ${rangeOf(theirs)}: upgrade ${advice}`;
}

const isTooOld = (theirs: Pick<ProtocolVersions, 'latest'>, own: ProtocolVersions): boolean =>
  theirs.latest < own.least;

/** Reads the lowest version that the other side speaks, unless even its `latest` is too old for this node. */
function readLeast(reader: ByteReader, latest: number, own: ProtocolVersions): ProtocolVersions {
  return { latest, least: isTooOld({ latest }, own) ? latest : reader.varint() };
}

function rangeOf({ least, latest }: ProtocolVersions): string {
  return least === latest ? `${latest}` : `${least} to ${latest}`;
}

/** Names and reasons are short: a node that announces a longer frame does not speak this protocol. */
export const HANDSHAKE_BYTES_MAX = 1024;

export const NOT_A_HANDSHAKE = 'the answer is not a handshake between nodes: this may be a port for clients';
export const RUN_ID_BYTES = 16;

const MAGIC = 0x54_52_51_ab;
const REASON_CHARS_MAX = 240;
const PORT_MAX = 65_535;
const NOWHERE: PeerAddress = { host: '', port: 0 };
const isReachable = ({ host, port }: PeerAddress): boolean => host !== '' && port > 0 && port <= PORT_MAX;
/** Stands for any node in place of the one that is dialed. */
const ANYBODY = '';

export interface Identity {
  readonly cluster: string;
  readonly node: NodeId;
  /** Missing for a process that only identifies others. */
  readonly address?: PeerAddress;
  /** Random bytes, drawn at each start. */
  readonly runId: Uint8Array;
  /** The cluster of its data folder. */
  readonly clusterIdentity: ClusterIdentity;
  /** Whether the metadata group has confirmed this process, which proves that the folder is the right one. */
  readonly isConfirmed: boolean;
  readonly versions: OwnVersions;
}

/** A process of this release that has yet to find its cluster. */
export const NO_CLUSTER: Pick<Identity, 'versions' | 'clusterIdentity' | 'isConfirmed'> = {
  versions: OWN_VERSIONS,
  clusterIdentity: { clusterId: undefined, recoveries: undefined },
  isConfirmed: false,
};

export interface RemoteIdentity {
  readonly from: NodeId;
  readonly clusterIdentity: ClusterIdentity;
  readonly runId: Uint8Array;
  /** The protocol version of the connection. */
  readonly version: number;
}

export interface Rejected {
  readonly kind: 'refused';
  readonly reason: string;
  /** Undefined: a retry may succeed. */
  readonly rejection?: PeerRejection;
}

/**
 * The reason why a node dials another.
 * - `identify`: to identify it, without affecting other connections between the two.
 * - `peer`: the other one is its peer.
 * - `guest`: the other one is its guest, and must know the dialer as a peer. So two nodes cannot keep each other as
 *   guests for ever.
 */
export type Purpose = (typeof PURPOSES)[number];
const PURPOSES = ['identify', 'peer', 'guest'] as const;

export interface AcceptedHello extends RemoteIdentity {
  readonly kind: 'welcome';
  readonly purpose: Purpose;
  readonly address: PeerAddress;
}

interface Malformed {
  readonly kind: 'garbage';
  readonly reason: string;
}

export type HelloVerdict = AcceptedHello | Rejected | Malformed;
export type ReplyVerdict = ({ readonly kind: 'accepted' } & RemoteIdentity) | Rejected | Malformed;

/** A rejection carries the index of its cause in this list. */
const CAUSES: readonly (PeerRejection['cause'] | undefined)[] = [undefined, 'foreign', 'outdated', 'doubled'];

/** `to` undefined asks for any node: every node responds whose cluster has the same name. */
export function encodeHello(self: Identity, to: NodeId | undefined, purpose: Purpose = 'peer'): Uint8Array {
  const { host, port } = self.address ?? NOWHERE;
  const out = begin(self).varint(self.versions.least).string(self.cluster);
  writeClusterIdentity(out, self.clusterIdentity);
  return out
    .string(self.node)
    .string(to ?? ANYBODY)
    .raw(self.runId)
    .u8(PURPOSES.indexOf(purpose))
    .string(host)
    .varint(port)
    .copy();
}

/** Checks a dialer's hello as the node `self` that knows `isPeer`. */
export function checkHello(frame: Uint8Array, self: Identity, isPeer: (node: NodeId) => boolean): HelloVerdict {
  return orMalformed(() => {
    const reader = new ByteReader(frame);
    const own = self.versions;
    const theirs = readLeast(reader, readVersion(reader), own);
    const version = commonVersion(own, theirs);
    if (version === undefined) return rejected(noCommonVersion(self, 'the connecting node', theirs));
    const cluster = reader.string();
    const clusterIdentity = readClusterIdentity(reader);
    const from = nodeId(reader.string());
    const to = nodeId(reader.string());
    const runId = Uint8Array.from(reader.raw(RUN_ID_BYTES));
    const purpose = PURPOSES[reader.u8()];
    const address = { host: reader.string(), port: reader.varint() };
    endOf(reader, theirs, self);
    if (purpose === undefined) throw new DecodeError('an unknown purpose');
    if (purpose !== 'identify' && !isReachable(address))
      throw new DecodeError('the connecting node has an invalid address');
    const welcome = { kind: 'welcome', from, clusterIdentity, runId, version, purpose, address } as const;
    if (cluster !== self.cluster) return rejected(`${self.node} belongs to cluster ${self.cluster}, not ${cluster}`);
    if (to === ANYBODY && purpose === 'identify') return welcome;
    if (to !== self.node) return rejected(`this is ${self.node}, not ${to}`);
    if (from === self.node) return rejected(`both sides are ${from}`);
    if (purpose === 'guest' && !isPeer(from)) return rejected(`${self.node} does not know a peer ${from}`);
    return checkCluster(from, clusterIdentity, self) ?? welcome;
  });
}

export function encodeAcceptance(self: Identity): Uint8Array {
  const out = begin(self).u8(1).varint(self.versions.least).string(self.cluster);
  writeClusterIdentity(out, self.clusterIdentity);
  return out.string(self.node).raw(self.runId).copy();
}

export function encodeRejection(
  self: Identity,
  { reason, rejection }: Pick<Rejected, 'reason' | 'rejection'>,
): Uint8Array {
  const out = begin(self).u8(0).string(reason.slice(0, REASON_CHARS_MAX));
  return out
    .u8(CAUSES.indexOf(rejection?.cause))
    .u8(rejection?.isConfirmed === true ? 1 : 0)
    .copy();
}

/** Checks the reply of the node that `self` has dialed as `to`, or as any node. */
export function checkReply(reply: Uint8Array, self: Identity, to: NodeId | undefined): ReplyVerdict {
  return orMalformed(() => {
    const reader = new ByteReader(reply);
    const latest = readVersion(reader);
    const isRejection = reader.u8() === 0;
    const own = self.versions;
    // A release that is too old gives no useful reason: this node determines its own.
    if (isRejection && !isTooOld({ latest }, own)) return readRejection(reader);
    const theirs = readLeast(reader, latest, own);
    const version = commonVersion(own, theirs);
    if (version === undefined) {
      const reason = noCommonVersion(self, to ?? 'the remote node', theirs);
      return isTooOld(theirs, own)
        ? rejectedWithCause({ cause: 'too-old', isConfirmed: false }, reason)
        : rejected(reason);
    }
    const cluster = reader.string();
    const clusterIdentity = readClusterIdentity(reader);
    const from = nodeId(reader.string());
    const runId = Uint8Array.from(reader.raw(RUN_ID_BYTES));
    endOf(reader, theirs, self);
    if (cluster !== self.cluster) return rejected(`${from} belongs to cluster ${cluster}, not ${self.cluster}`);
    const accepted = { kind: 'accepted', from, clusterIdentity, runId, version } as const;
    if (to === undefined) return accepted;
    if (from !== to) return rejected(`${to} was dialed, but ${from} answered`);
    // The acceptor has compared them too, but this node may have joined a cluster since it dialed.
    if (relationOf(self.clusterIdentity, clusterIdentity) !== 'same')
      return rejected(`${self.node} has joined a cluster meanwhile`);
    return accepted;
  });
}

function checkCluster(from: NodeId, theirs: ClusterIdentity, self: Identity): Rejected | undefined {
  const { clusterIdentity: own, isConfirmed, cluster, node } = self;
  const relation = relationOf(own, theirs);
  const [mine, other] = [own, theirs].map(describeIdentity);
  switch (relation) {
    case 'same':
      return undefined;
    case 'ahead':
      return rejected(
        `${node} still belongs to the metadata group that the one of ${from} has replaced (${mine}, ${other})`,
      );
    case 'outdated':
      return rejectedWithCause(
        { cause: 'outdated', isConfirmed },
        `the metadata group of ${from} was replaced by a recovery (${other}, now ${mine})`,
      );
    case 'foreign':
      return rejectedWithCause(
        { cause: 'foreign', isConfirmed },
        `the data folders of ${node} and ${from} belong to two clusters, both named ${cluster}: ${mine} and ${other}`,
      );
  }
}

/** The node's process at its address. `silent`: it accepts connections but sends nothing. Undefined: not there. */
export type ProbeResult = Pick<RemoteIdentity, 'runId'> | 'silent' | undefined;

/**
 * Checks a hello while another process of the same node is connected. That process may run on another machine, or have
 * ended unnoticed. The process that responds at the node's known address (`there`) is the right one, and any other is
 * rejected. A silent one may respond later, so the dialer must retry.
 */
export function checkDuplicate(
  { from, runId }: Pick<AcceptedHello, 'from' | 'runId'>,
  there: ProbeResult,
  { host, port }: PeerAddress,
): Rejected | undefined {
  if (there === 'silent')
    return rejected(
      `${from} may run already, at ${host}:${port}, where a process accepts connections but does not respond`,
    );
  if (there === undefined || Buffer.compare(there.runId, runId) === 0) return undefined;
  return rejectedWithCause({ cause: 'doubled', isConfirmed: true }, `${from} runs already, at ${host}:${port}`);
}

function readRejection(reader: ByteReader): Rejected {
  const reason = reader.string().slice(0, REASON_CHARS_MAX);
  const cause = CAUSES[reader.u8()];
  const isConfirmed = reader.u8() === 1;
  return cause === undefined ? rejected(reason) : rejectedWithCause({ cause, isConfirmed }, reason);
}

function writeClusterIdentity(out: ByteWriter, { clusterId = '', recoveries }: ClusterIdentity): void {
  out.string(clusterId).varint(recoveries === undefined ? 0 : recoveries.length + 1);
  for (const number of recoveries ?? []) out.varint(number);
}

function readClusterIdentity(reader: ByteReader): ClusterIdentity {
  const clusterId = reader.string();
  const count = reader.count('recoveries');
  const recoveries = count === 0 ? undefined : Array.from({ length: count - 1 }, () => reader.varint());
  return { clusterId: clusterId === '' ? undefined : clusterId, recoveries };
}

function begin(self: Identity): ByteWriter {
  return new ByteWriter().u32(MAGIC).varint(self.versions.latest);
}

function readVersion(reader: ByteReader): number {
  if (reader.u32() !== MAGIC) throw new DecodeError('not this protocol');
  return reader.varint();
}

/** Errors: DecodeError if more follows than later versions may have added. */
function endOf(reader: ByteReader, theirs: ProtocolVersions, self: Identity): void {
  if (theirs.latest <= self.versions.latest) reader.end();
}

function rejected(reason: string): Rejected {
  return { kind: 'refused', reason };
}

function rejectedWithCause(rejection: Omit<PeerRejection, 'reason'>, reason: string): Rejected {
  return { kind: 'refused', reason, rejection: { ...rejection, reason } };
}

function orMalformed<T>(judge: () => T): T | Malformed {
  try {
    return judge();
  } catch (error) {
    if (error instanceof DecodeError) return { kind: 'garbage', reason: `bad handshake: ${error.message}` };
    throw error;
  }
}
