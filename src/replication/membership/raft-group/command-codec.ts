/** Encodes Raft's log entries (commands) and snapshots (cluster state), which later releases read too. */

import { z } from 'zod';
import { ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import {
  type PartitionDots,
  type Retirement,
  readPartitionDots,
  writePartitionDots,
} from '../../../core/causality/retirement.ts';
import type { BucketRecord } from '../../../core/cluster/bucket-properties.ts';
import type { AppliedProposal, ClusterState } from '../../../core/cluster/cluster-state.ts';
import type { Command } from '../../../core/cluster/command.ts';
import type { NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { LEVEL_WORDS } from '../../../core/quorum/quorum-spec.ts';
import { FatalError, messageOf } from '../../../platform/contracts/errors.ts';
import type { Store } from '../../../platform/contracts/ports.ts';
import { pack, unpack } from '../../../platform/encoding/message-pack.ts';
import { migrateClusterState } from '../../../storage/folder-format/migrations.ts';

/** Fits the largest cluster that a configuration can describe. Retirements stay below half of it. */
export const COMMAND_BYTES_MAX = 4 * 1024 * 1024;

const text = z.string().max(256);
const natural = z.int().min(0);
const positive = z.int().min(1);
const member = positive.max(2 ** 20 - 1);
const port = positive.max(65_535);
const level = z.union([positive.max(64), z.enum(LEVEL_WORDS)]);
const sloppy = z.boolean().exactOptional();
const settings = z.strictObject({ r: level, w: level, sloppy, durability: z.enum(['flush', 'os']) });
/** Settings that do not change must be absent. An explicit `undefined` would overwrite the current value. */
const changed = z.strictObject({
  r: level.exactOptional(),
  w: level.exactOptional(),
  sloppy,
  durability: settings.shape.durability.exactOptional(),
});
const addresses = z.strictObject({ host: text, http: port, rpc: port });
const configuration = z.strictObject({ voters: z.array(positive), learners: z.array(positive) });
const origin = z.strictObject({ member: text, start: text, sequence: natural });

const machine = text.min(1).exactOptional();
const newNode = { id: text, zone: text, weight: natural, ...addresses.shape };
const stagedChange = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.literal('join'), id: text, again: z.literal(true).exactOptional() }),
  z.strictObject({ kind: z.literal('leave'), id: text }),
  z.strictObject({ kind: z.literal('replace'), dead: text, with: text }),
  z.strictObject({ kind: z.literal('weight'), id: text, weight: natural.max(1000) }),
  z.strictObject({ kind: z.literal('zone'), id: text, zone: text }),
  z.strictObject({ kind: z.literal('replication'), n: positive.max(64) }),
]);

const scopes = z.array(z.strictObject({ bucket: text, prefix: z.string().max(2048) })).max(100);
const accessChange = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.literal('close') }),
  z.strictObject({
    kind: z.literal('add'),
    token: z.strictObject({
      id: text,
      name: text,
      digest: text,
      rules: z.strictObject({ read: scopes, write: scopes, metrics: z.boolean(), admin: z.boolean() }),
    }),
  }),
  z.strictObject({ kind: z.literal('remove'), name: text }),
]);

const command = z.discriminatedUnion('kind', [
  z.strictObject({
    kind: z.literal('create'),
    cluster: text,
    clusterId: text,
    secret: z.instanceof(Uint8Array).refine((secret) => secret.length === 32),
    n: positive.max(64),
    settings,
    members: z.array(z.strictObject({ ...newNode, number: member })),
    ownership: z.array(z.array(member)),
    /** Secured. */
    isClosed: z.literal(true).exactOptional(),
  }),
  z.strictObject({
    /** Requests an incarnation. */
    kind: z.literal('grant'),
    member: text,
    store: text,
    start: text,
    attempts: z.array(text),
    addresses,
    /** Legacy: release 0.1.0 omits it. The default can go when its Raft logs need not be read. */
    protocol: natural.default(0),
    time: natural.exactOptional(),
  }),
  z.strictObject({
    kind: z.literal('readmit'),
    member: text,
    replaces: text,
    store: text,
    lostEpoch: natural.exactOptional(),
  }),
  z.strictObject({ kind: z.literal('reconfigure'), from: configuration, to: configuration }),
  z.strictObject({ kind: z.literal('settings'), origin, settings: changed }),
  z.strictObject({
    kind: z.literal('bucket'),
    origin,
    bucket: text,
    properties: z.strictObject({
      r: level.nullable().exactOptional(),
      w: level.nullable().exactOptional(),
      writeR: level.nullable().exactOptional(),
      sloppy: z.boolean().nullable().exactOptional(),
      conflict: z.enum(['siblings', 'lww', 'refuse']).nullable().exactOptional(),
      ttl: text.nullable().exactOptional(),
      valueBytes: natural.nullable().exactOptional(),
      quotaBytes: natural.nullable().exactOptional(),
    }),
    merges: z.literal(true).exactOptional(),
    /** HLC timestamp. Legacy: release 0.1.0 omits it. The default can go when its Raft logs need not be read. */
    stamp: natural.default(0),
    stage: z.enum(['closed', 'opened', 'reverted']).exactOptional(),
  }),
  z.strictObject({ kind: z.literal('touched'), origin, bucket: text, since: natural }),
  z.strictObject({ kind: z.literal('deleteBucket'), origin, bucket: text }),
  z.strictObject({ kind: z.literal('purged'), origin, bucket: text, since: natural }),
  z.strictObject({
    kind: z.literal('retire'),
    origin,
    member,
    floor: positive.max(2 ** 32 - 1),
    entries: z.instanceof(Uint8Array).transform(decodeEntries),
    /** Each member's incarnation. */
    lives: z.array(z.strictObject({ member, grant: natural })),
  }),
  z.strictObject({ kind: z.literal('introduce'), node: z.strictObject({ ...newNode, machine, store: text }) }),
  z.strictObject({ kind: z.literal('stage'), origin, change: stagedChange }),
  z.strictObject({ kind: z.literal('discard'), origin, change: stagedChange.exactOptional() }),
  z.strictObject({ kind: z.literal('apply'), origin, epoch: natural, ownership: z.array(z.array(member)) }),
  z.strictObject({
    kind: z.literal('step'),
    origin,
    partitions: z.array(z.tuple([natural, natural])),
    hasLeft: z.boolean(),
  }),
  z.strictObject({ kind: z.literal('unreachable'), members: z.array(member) }),
  z.strictObject({ kind: z.literal('access'), origin, change: accessChange }),
  z.strictObject({ kind: z.literal('follow'), origin, follower: text.exactOptional() }),
  z.strictObject({ kind: z.literal('locate'), origin, machine }),
  z.strictObject({
    kind: z.literal('announce'),
    origin,
    announcement: z.strictObject({
      announced: z.strictObject({ host: text, http: port }).exactOptional(),
      sharedPort: port.exactOptional(),
    }),
  }),
]);

export const COMMAND_KINDS: readonly Command['kind'][] = command.options.map(({ shape }) => shape.kind.value);

/** The commands that the previous release cannot read, each with the first protocol version that has it. */
export const NEW_COMMANDS: Readonly<Partial<Record<Command['kind'], number>>> = { follow: 27 };

/**
 * The first protocol version whose nodes can read the command; 0 if the previous release reads it too. It is proposed
 * only once all members know that version, because a node that cannot read an entry of the log stops. Each kind that
 * the schema above gains needs an entry in {@link NEW_COMMANDS}, and a new field needs a check here, unless it is set
 * only by a node whose folder format rules out the previous release.
 */
export function readableFrom(command: Command): number {
  return NEW_COMMANDS[command.kind] ?? 0;
}

export function encodeCommand(value: Command): Uint8Array {
  const packed = value.kind === 'retire' ? { ...value, entries: encodeEntries(value.entries) } : value;
  // A committed command that is unreadable would stop every node.
  invariant(command.safeParse(packed).success, `a command that no node can read: ${value.kind}`);
  const bytes = pack(packed);
  invariant(bytes.length <= COMMAND_BYTES_MAX, `a command of ${bytes.length} bytes: ${value.kind}`);
  return bytes;
}

/** Errors: DecodeError for anything but a command of this release. */
export function decodeCommand(bytes: Uint8Array): Command {
  const parsed = command.safeParse(unpackOrFail(bytes));
  if (!parsed.success) throw new DecodeError(`not a command: ${z.prettifyError(parsed.error)}`);
  return parsed.data as unknown as Command;
}

/** Incremented when releases that know only the format before cannot read a state any more. */
const STATE_FORMAT = 1;

/** Maps are encoded as lists. Legacy: release 0.1.0 omits `format` and `retirements`. */
interface PackedState extends Omit<ClusterState, 'buckets' | 'proposals' | 'retirements'> {
  readonly format?: number;
  readonly buckets: readonly (readonly [string, BucketRecord])[];
  readonly proposals: readonly (readonly [NodeId, AppliedProposal])[];
  readonly retirements?: readonly (Omit<Retirement, 'entries'> & { readonly entries: Uint8Array })[];
}

export function encodeState(state: ClusterState | undefined): Uint8Array {
  if (state === undefined) return pack(null);
  const { buckets, proposals, retirements } = state;
  const packed: PackedState = {
    ...state,
    format: STATE_FORMAT,
    buckets: [...buckets],
    proposals: [...proposals],
    retirements: Array.from(retirements.values(), (one) => ({ ...one, entries: encodeEntries(one.entries) })),
  };
  return pack(packed);
}

/** Trusts the data, since snapshots have a checksum. Errors: FatalError (2) if only later releases can read it. */
export function decodeState(bytes: Uint8Array): ClusterState | undefined {
  const packed = unpackOrFail(bytes) as PackedState | null;
  if (packed === null) return undefined;
  const { format = STATE_FORMAT, buckets, proposals, retirements = [], ...rest } = packed;
  if (format > STATE_FORMAT) throw cannotRead(`format ${format} of the cluster's record`);
  return migrateClusterState({
    ...rest,
    buckets: new Map(buckets),
    proposals: new Map(proposals),
    retirements: new Map(retirements.map((one) => [one.member, { ...one, entries: decodeEntries(one.entries) }])),
  });
}

export function cannotRead(what: string, options?: ErrorOptions): FatalError {
  return new FatalError(`this release cannot read ${what}: install the release that the other nodes run`, 2, options);
}

function encodeEntries(entries: PartitionDots): Uint8Array {
  const out = new ByteWriter();
  writePartitionDots(out, entries);
  return out.copy();
}

/** Errors: DecodeError. */
function decodeEntries(bytes: Uint8Array): PartitionDots {
  const source = new ByteReader(bytes);
  const entries = readPartitionDots(source);
  source.end();
  return entries;
}

/** A meta record of this node's own store, which needs no validation. Undefined if there is none. */
export function recordIn<T>(store: Pick<Store, 'meta'>, key: string): T | undefined {
  const bytes = store.meta(key);
  return bytes === undefined ? undefined : unpack(bytes);
}

/** Errors: DecodeError. */
export function unpackOrFail(bytes: Uint8Array): unknown {
  try {
    return unpack(bytes);
  } catch (error) {
    throw new DecodeError(`not msgpack: ${messageOf(error)}`);
  }
}
