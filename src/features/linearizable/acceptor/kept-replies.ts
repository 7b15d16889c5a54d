/**
 * The replies of updates that do not fit in a receipt, such as the item of a pop. They cannot be computed again, so they
 * must outlive their proposer (rule replies-with-version).
 *
 * 1. A version travels with its replies, in accepts and in promises. Each node that gets them keeps them for as long as
 *    their requests may last.
 * 2. The replies of a version are those of its own round, and those of the version that it replaces, unless that is
 *    known to be chosen.
 *
 * So once a write is chosen, a majority has had its reply. Replies are in memory only: in the version, they would be
 * read with the key until its next write, a pop would free no space, and backups would have the data that it removed.
 */

import { type ByteReader, type ByteWriter, bufferOf } from '../../../core/bytes.ts';
import { type Dot, readDot, sameDot, writeDot } from '../../../core/causality/dot.ts';
import { Fifo } from '../../../core/fifo.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { ProposedReply } from '../paxos/updates.ts';

/** The limit of one version's replies. Those of any one update fit, and a message has room for these and the version. */
export const VERSION_REPLY_BYTES_MAX = 24 * 1024 * 1024;
/** The limit of all replies at a node. The oldest go first. */
const KEPT_BYTES_MAX = 64 * 1024 * 1024;
/** The approximate memory of a reply beside its bytes. */
const OVERHEAD_BYTES = 256;

export interface VersionReplies {
  /** The longest timeout of their requests. */
  readonly keepMs: number;
  /** `dot`: that of the write's receipt. `text`: a byte string (latin1), which takes less memory than an array. */
  readonly replies: readonly { readonly dot: Dot; readonly text: string }[];
}

/** What a proposal needs to have its replies. */
export interface RoundReplies {
  readonly keepMs: number;
  readonly own: readonly ProposedReply[];
  /** The version that it replaces, unless that is known to be chosen. */
  readonly unchosen: Dot | undefined;
}

/** The entries of a key form a list, in order of arrival. */
interface Entry extends VersionReplies {
  readonly key: ObjectKey;
  readonly version: Dot;
  readonly bytes: number;
  readonly untilMs: number;
  earlier: Entry | undefined;
  later: Entry | undefined;
}

export class KeptReplies {
  private readonly latest = new Map<ObjectKey, Entry>();
  private readonly entries = new Fifo<Entry>();
  private bytes = 0;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly bytesMax = KEPT_BYTES_MAX,
  ) {}

  keep(key: ObjectKey, version: Dot, { keepMs, replies }: VersionReplies): void {
    const nowMs = this.clock.monotonicMs();
    const bytes = replies.reduce((sum, { text }) => sum + sizeOf(text), 0);
    const earlier = this.latest.get(key);
    const entry: Entry = { key, version, keepMs, replies, bytes, untilMs: nowMs + keepMs, earlier, later: undefined };
    if (earlier !== undefined) earlier.later = entry;
    this.latest.set(key, entry);
    this.entries.push(entry);
    this.bytes += bytes;
    this.forgetOld(nowMs);
  }

  /** The reply of the write whose receipt has this dot. */
  replyOf(key: ObjectKey, dot: Dot): Uint8Array | undefined {
    for (let entry = this.latest.get(key); entry !== undefined; entry = entry.earlier) {
      const found = entry.replies.find((one) => sameDot(one.dot, dot));
      if (found !== undefined) return Buffer.from(found.text, 'latin1');
    }
    return undefined;
  }

  /** What must travel with a version that this node has accepted. */
  ofVersion(key: ObjectKey, version: Dot): VersionReplies | undefined {
    let entry = this.latest.get(key);
    while (entry !== undefined && !sameDot(entry.version, version)) entry = entry.earlier;
    return entry !== undefined && entry.untilMs >= this.clock.monotonicMs() ? entry : undefined;
  }

  /** What must travel with a new version. Beyond the limit, replies stay with the nodes that have them already. */
  ofProposal(key: ObjectKey, { keepMs, own, unchosen }: RoundReplies): VersionReplies | undefined {
    const inherited = unchosen && this.ofVersion(key, unchosen);
    if (own.length === 0 && inherited === undefined) return undefined;
    const added = own.map(({ dot, reply }) => ({ dot, text: bufferOf(reply).toString('latin1') }));
    let bytes = 0;
    const replies = [...added, ...(inherited?.replies ?? [])].filter(({ text }) => {
      bytes += sizeOf(text);
      return bytes <= VERSION_REPLY_BYTES_MAX;
    });
    return { keepMs: Math.max(Math.ceil(keepMs), inherited?.keepMs ?? 0), replies };
  }

  private forgetOld(nowMs: number): void {
    for (let oldest = this.entries.first; oldest !== undefined; oldest = this.entries.first) {
      if (oldest.untilMs >= nowMs && this.bytes <= this.bytesMax) return;
      this.entries.shift();
      this.bytes -= oldest.bytes;
      if (oldest.later === undefined) this.latest.delete(oldest.key);
      else oldest.later.earlier = undefined;
    }
  }
}

const sizeOf = (reply: string | Uint8Array): number => reply.length + OVERHEAD_BYTES;

export const fitInOneVersion = (replies: readonly ProposedReply[]): boolean =>
  replies.reduce((sum, { reply }) => sum + sizeOf(reply), 0) <= VERSION_REPLY_BYTES_MAX;

/** Precedes replies. The version's dot comes next, and no dot begins with it, since members are numbered from 1. */
const HAS_REPLIES = 0;

/** Writes nothing for a version without replies. */
export function writeReplies(out: ByteWriter, carried: VersionReplies | undefined): void {
  if (carried === undefined) return;
  out.u8(HAS_REPLIES).varint(carried.keepMs).varint(carried.replies.length);
  for (const { dot, text } of carried.replies) {
    writeDot(out, dot);
    out.latin1(text);
  }
}

/** Errors: DecodeError. */
export function readReplies(source: ByteReader): VersionReplies | undefined {
  if (source.peekVarint() !== HAS_REPLIES) return undefined;
  source.u8();
  const keepMs = source.varint();
  const length = source.count('replies');
  return { keepMs, replies: Array.from({ length }, () => ({ dot: readDot(source), text: source.latin1() })) };
}
