import { ByteReader, DecodeError } from '../../src/core/bytes.ts';
import type { NodeId } from '../../src/core/ids.ts';
import { ENVELOPE, markedFormat } from '../../src/platform/rpc/envelope.ts';
import { METHOD } from '../support/methods.ts';
import type { Fate } from './world/simulated-network.ts';

/**
 * What happened, readable: the last lines before a failure. Kept only where somebody asks, since it costs most of the
 * time.
 */
export class Trace {
  private readonly lines: string[] = [];

  constructor(
    private readonly linesMax: number,
    private readonly withHeartbeats = false,
  ) {}

  say(nowMs: number, who: string, text: string): void {
    this.lines.push(`${nowMs.toFixed(2).padStart(10)}  ${who.padEnd(10)} ${text}`);
    if (this.lines.length > 2 * this.linesMax) this.lines.splice(0, this.lines.length - this.linesMax);
  }

  log(nowMs: number, id: NodeId, level: string, message: string, fields: object): void {
    this.say(nowMs, id, `${level}: ${message} ${JSON.stringify(fields)}`);
  }

  message(nowMs: number, from: NodeId, to: NodeId, bytes: Uint8Array, fate: Fate, delayMs: number): void {
    const what = describe(bytes);
    if (!this.withHeartbeats && (what === 'notice heartbeat' || what === 'notice raft')) return;
    const arrival = `arrives in ${delayMs.toFixed(1)} ms`;
    const how = fate === 'delivered' ? arrival : isOnItsWay(fate) ? `${fate}, ${arrival}` : fate;
    this.say(nowMs, `${from}>${to}`, `${what} (${bytes.length} bytes; ${how})`);
  }

  text(): string {
    return this.lines.slice(-this.linesMax).join('\n');
  }
}

function isOnItsWay(fate: Fate): boolean {
  return fate === 'late' || fate === 'corrupted';
}

function describe(bytes: Uint8Array): string {
  const kind = messageKind(bytes);
  if (kind === undefined) return 'unreadable';
  return [kind.envelope, kind.method, kind.id === undefined ? undefined : `#${kind.id}`]
    .filter((part) => part !== undefined)
    .join(' ');
}

/** What a message on the network is, as far as its envelope tells. */
export interface MessageKind {
  readonly envelope: keyof typeof ENVELOPE;
  /** Of a notice or a request. */
  readonly method?: string;
  /** Of a call: the same in its request and its answer. */
  readonly id?: number;
}

const METHODS = new Map<number, string>(Object.entries(METHOD).map(([name, number]) => [number, name]));
const ENVELOPES = ['notice', 'request', 'reply', 'failure'] as const satisfies readonly (keyof typeof ENVELOPE)[];

/** Undefined for what is no message. */
export function messageKind(bytes: Uint8Array): MessageKind | undefined {
  try {
    const reader = new ByteReader(bytes);
    reader.varint();
    let kind = reader.u8();
    if (markedFormat(kind) !== undefined) kind = reader.u8();
    while (kind === ENVELOPE.led || kind === ENVELOPE.due) {
      reader.varint();
      kind = reader.u8();
    }
    const envelope = ENVELOPES[kind];
    if (envelope === undefined) return undefined;
    if (envelope === 'notice') return { envelope, method: methodName(reader.u8()) };
    reader.u32();
    const id = reader.varint();
    return envelope === 'request' ? { envelope, id, method: methodName(reader.u8()) } : { envelope, id };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

function methodName(number: number): string {
  return METHODS.get(number) ?? `method ${number}`;
}

export function textOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
