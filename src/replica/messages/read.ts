import type { Clock, Store } from '../../contracts/ports.ts';
import { type ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import { type Container, decodeContainer, readContainer } from '../../core/causality/container.ts';
import { compareDots, readDot, writeDot } from '../../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { NO_VERSION } from '../../core/causality/partial-container.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import { hasTouch } from '../../core/causality/touch.ts';
import type { Permissions } from '../../membership/permissions.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import { defineMethod } from '../../rpc/method.ts';
import type { Admit } from '../admission.ts';
import type { Replicas } from '../replicas.ts';
import { type KeyAddress, readAddress, writeAddress } from './key-address.ts';

/** Asks an owner for what it stores of a key. */
export const READ_KEY = defineMethod('read', 4, { hasEpoch: true, latencyOf: 'reads' });

export interface ReadRequest extends KeyAddress {
  /** Omits large values: the dots show whether the reader's replica is stale. */
  readonly digest: boolean;
  /** Even an owner that is catching up replies, with the data that it has. */
  readonly partial: boolean;
}

const DIGEST = 1;
const PARTIAL = 2;
const DELETIONS = 4;

export function writeReadRequest(out: ByteWriter, address: KeyAddress, digest: boolean, partial = false): void {
  writeAddress(out, address);
  out.u8((digest ? DIGEST : 0) | (partial ? PARTIAL : 0));
}

export function readReadRequest(source: ByteReader): ReadRequest {
  const { epoch, partition, key } = readAddress(source);
  const flags = source.u8();
  if (flags > (DIGEST | PARTIAL)) throw new DecodeError('an unknown flag');
  source.end();
  return { epoch, partition, key, digest: (flags & DIGEST) !== 0, partial: (flags & PARTIAL) !== 0 };
}

/** What a replica returns in addition to a key's container. */
export interface ReadMetadata {
  readonly causalClock: DotSet;
  /** The dots of late writes to the key that left no sibling; usually empty. */
  readonly deletions: DotSet;
}

/** The replica's causal clock and the stored container, which together form the filled container. */
export function writeReadReply(out: ByteWriter, metadata: ReadMetadata, stored: Uint8Array | undefined): void {
  writeReadMetadata(out, 0, metadata);
  if (stored !== undefined) out.raw(stored);
}

/** A reply without values: the stored context and the dots of the siblings. */
export function writeReadDigest(out: ByteWriter, metadata: ReadMetadata, stored: Container): void {
  writeReadMetadata(out, DIGEST, metadata);
  writeDotSet(out, stored.context);
  out.varint(stored.siblings.length);
  for (const { dot } of stored.siblings) writeDot(out, dot);
}

function writeReadMetadata(out: ByteWriter, flags: number, { causalClock, deletions }: ReadMetadata): void {
  const hasDeletions = deletions.length > 0;
  out.u8(hasDeletions ? flags | DELETIONS : flags);
  writeDotSet(out, causalClock);
  if (hasDeletions) writeDotSet(out, deletions);
}

export interface ReadReply extends ReadMetadata {
  /** For a digest, a partial container without values. */
  readonly stored: Container | undefined;
}

export function readReadReply(source: ByteReader): ReadReply {
  const flags = source.u8();
  if ((flags & ~(DIGEST | DELETIONS)) !== 0) throw new DecodeError(`a read answer with the flags ${flags}`);
  const causalClock = readDotSet(source);
  const deletions = (flags & DELETIONS) === 0 ? EMPTY_DOTS : readDotSet(source);
  if (flags >= DELETIONS && deletions.length === 0) throw new DecodeError('no deletions after all');
  const digest = (flags & DIGEST) !== 0;
  if (!digest && source.remaining === 0) return { causalClock, deletions, stored: undefined };
  const stored = digest ? readDigest(source) : readContainer(source);
  source.end();
  return { causalClock, deletions, stored };
}

function readDigest(source: ByteReader): Container {
  const context = readDotSet(source);
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('more siblings than bytes');
  const siblings: Sibling[] = [];
  for (let i = 0; i < count; i++) {
    const dot = readDot(source);
    const previous = siblings[i - 1];
    if (previous !== undefined && compareDots(previous.dot, dot) >= 0) throw new DecodeError('siblings must ascend');
    siblings.push({ dot, version: NO_VERSION });
  }
  return { siblings, context };
}

export interface ReadHandlerDeps {
  readonly replicas: Replicas;
  readonly store: Store;
  readonly clock: Clock;
  readonly admit: Admit;
  readonly permissions: Permissions;
  readonly digestBytes?: number | undefined;
}

/** Containers up to this size are sent in full even to a digest read: a second request would cost more. */
const DIGEST_BYTES = 1024;

/**
 * Serves another node's read with this replica's clock and stored container, once both are durable (rule
 * reply-after-flush).
 */
export function readHandler(deps: ReadHandlerDeps): RequestHandler {
  const { replicas, store, clock, admit, permissions, digestBytes = DIGEST_BYTES } = deps;
  const out = new ByteWriter();
  return (body, request) => {
    const address = readReadRequest(body);
    const { partition, partial, digest } = address;
    admit(partial ? 'readPartial' : 'read', address);
    const servesPartial = partial && permissions.isCatchingUp(partition) && permissions.acceptsWrites(partition);
    return servesPartial || permissions.isReadable(partition) ? respond() : respondWhenReadable();

    async function respond(): Promise<void> {
      const snapshot = replicas.read(address);
      if (snapshot.sequence !== 0) await store.durable(snapshot.sequence, replicas.ownership.durability(address.epoch));
      const { stored } = snapshot;
      const large = digest && stored !== undefined && stored.length > digestBytes ? decodeContainer(stored) : undefined;
      if (large?.siblings.every(({ version }) => !hasTouch(version))) writeReadDigest(out.reset(), snapshot, large);
      else writeReadReply(out.reset(), snapshot, stored);
      request.reply(out.view());
    }

    /** Times out with the request. */
    function respondWhenReadable(): Promise<void> {
      return new Promise((resolve, reject) => {
        const cancel = permissions.whenReadable(partition, () => {
          timer.cancel();
          respond().then(resolve, reject);
        });
        const timer = clock.after(request.deadlineMs - clock.monotonicMs(), () => {
          cancel();
          resolve();
        });
      });
    }
  };
}
