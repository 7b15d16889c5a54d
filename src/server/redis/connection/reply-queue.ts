import { REPLY_BYTES_MAX, TOO_LONG } from '../keys/stored-reads.ts';
import { encodeReply, type Reply, type RespVersion } from '../protocol/reply.ts';

/** Length from which replies are sent in several writes. */
const WRITE_CHARS = 1024 * 1024;

/** The place of one command's reply. */
export interface ReplySlot {
  text: string | undefined;
  /** The memory that the command takes until its reply is sent. */
  requestBytes: number;
}

/** Puts a connection's replies in the order of its commands, and counts the memory of both. */
export class ReplyQueue {
  requestBytes = 0;
  replyBytes = 0;
  private readonly slots: ReplySlot[] = [];
  /** The number of slots, from the first on, that are known to be filled. */
  private filled = 0;
  /** Messages for a subscriber that precede all slots. */
  private pushed = '';

  /** The number of commands whose replies have not left. */
  get size(): number {
    return this.slots.length;
  }

  get first(): ReplySlot | undefined {
    return this.slots[0];
  }

  add(requestBytes: number): ReplySlot {
    const slot: ReplySlot = { text: undefined, requestBytes };
    this.slots.push(slot);
    this.requestBytes += requestBytes;
    return slot;
  }

  /** `bytes` may be negative. */
  grow(slot: ReplySlot, bytes: number): void {
    slot.requestBytes += bytes;
    this.requestBytes += bytes;
  }

  fill(slot: ReplySlot, text: string): void {
    slot.text = text;
    this.replyBytes += text.length;
  }

  /** Adds a message after the replies that are complete, and before those of commands that still run. */
  push(text: string): void {
    const { slots } = this;
    while (slots[this.filled]?.text !== undefined) this.filled++;
    const last = this.filled === 0 ? undefined : slots[this.filled - 1];
    if (last === undefined) this.pushed += text;
    else last.text += text;
    this.replyBytes += text.length;
  }

  /** Removes what can be sent next. Undefined if there is nothing. */
  takeNext(): string | undefined {
    let [text, count] = [this.pushed, 0];
    for (const slot of this.slots) {
      // The replies of a long pipeline could together exceed the maximum length of a string.
      if (slot.text === undefined || text.length > WRITE_CHARS) break;
      text += slot.text;
      this.requestBytes -= slot.requestBytes;
      count++;
    }
    if (count === 0 && text === '') return undefined;
    this.slots.splice(0, count);
    this.filled = Math.max(0, this.filled - count);
    this.pushed = '';
    this.replyBytes -= text.length;
    return text;
  }

  takePushed(): string {
    const { pushed } = this;
    this.replyBytes -= pushed.length;
    this.pushed = '';
    return pushed;
  }

  /** Frees the replies that will never be sent. */
  dropTexts(): void {
    for (const slot of this.slots) slot.text &&= '';
  }
}

/** Limits a reply to the maximum length of strings: a transaction can read a large value many times. */
export function boundedText(reply: Reply, version: RespVersion): string {
  try {
    const text = encodeReply(reply, version);
    return text.length > REPLY_BYTES_MAX ? encodeReply(TOO_LONG, version) : text;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return encodeReply(TOO_LONG, version);
  }
}
