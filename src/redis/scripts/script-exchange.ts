/**
 * Shares the Lua scripts of Redis clients between nodes, so that their caches act as one. Like a cache, it promises
 * nothing: a node that is down or slow is left out, and clients send a script again if no other node has it.
 */

import type { Clock } from '../../contracts/ports.ts';
import { type ByteReader, ByteWriter, tryDecode } from '../../core/bytes.ts';
import type { NodeId } from '../../core/ids.ts';
import type { Calls } from '../../rpc/calls.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import { defineMethod, type Method } from '../../rpc/method.ts';

export const FETCH_SCRIPT = defineMethod('fetchScript', 62);
export const KEEP_SCRIPT = defineMethod('keepScript', 63);
export const FLUSH_SCRIPTS = defineMethod('flushScripts', 64);

/** The cache of this node. Texts are byte strings: one character per byte. */
export interface LocalScripts {
  get(sha: string): string | undefined;
  keep(text: string): void;
  clear(): void;
}

export interface ExchangeDeps {
  readonly clock: Clock;
  readonly calls: Pick<Calls, 'call'>;
  /** The other members that share scripts. */
  readonly peers: () => readonly NodeId[];
  readonly isUp: (peer: NodeId) => boolean;
}

/** A client waits no longer for a peer. One that takes longer is then left out for {@link LATE_MS}. */
export const WAIT_MS = 250;
const LATE_MS = 2000;
const CALL_MS = 1000;
/** Longer scripts stay on their node: the connection also serves reads and writes. */
const TEXT_BYTES_MAX = 1024 * 1024;

const NO_SCRIPTS: LocalScripts = { get: () => undefined, keep() {}, clear() {} };
const EMPTY = new Uint8Array();

/** The promises of its methods never reject. */
export class ScriptExchange {
  /** Set by the server of the clients. */
  local = NO_SCRIPTS;
  private readonly lateUntilMs = new Map<NodeId, number>();

  constructor(private readonly deps: ExchangeDeps) {}

  /** Copies a script from the first peer that has it, if any. */
  pull(sha: string): Promise<void> {
    return this.ask(this.promptPeers(), FETCH_SCRIPT, new ByteWriter().string(sha).view(), (reply) => {
      const text = reply.remaining > 0 ? tryDecode(() => reply.latin1()) : undefined;
      if (text !== undefined) this.local.keep(text);
      return text !== undefined;
    });
  }

  /** Copies a script to the peers, so that it outlives this process. */
  async share(text: string): Promise<void> {
    if (text.length <= TEXT_BYTES_MAX) await this.ask(this.promptPeers(), KEEP_SCRIPT, encodeText(text));
  }

  /** Clears the caches of the peers. Late ones are told too, or their scripts would come back. */
  flush(): Promise<void> {
    const { peers, isUp, calls } = this.deps;
    const prompt = this.promptPeers();
    for (const peer of peers())
      if (isUp(peer) && !prompt.includes(peer)) calls.call(peer, FLUSH_SCRIPTS, EMPTY, CALL_MS, () => {});
    return this.ask(prompt, FLUSH_SCRIPTS, EMPTY);
  }

  readonly handleFetch: RequestHandler = (body, request) => {
    const text = this.local.get(body.string());
    request.reply(text === undefined || text.length > TEXT_BYTES_MAX ? EMPTY : encodeText(text));
  };

  readonly handleKeep: RequestHandler = (body, request) => {
    this.local.keep(body.latin1());
    request.reply(EMPTY);
  };

  readonly handleFlush: RequestHandler = (_body, request) => {
    this.local.clear();
    request.reply(EMPTY);
  };

  private promptPeers(): readonly NodeId[] {
    const { peers, isUp, clock } = this.deps;
    return peers().filter((peer) => isUp(peer) && (this.lateUntilMs.get(peer) ?? -Infinity) <= clock.monotonicMs());
  }

  /** Resolves when all have replied, a reply suffices, or the time is over. Later replies are ignored. */
  private ask(
    peers: readonly NodeId[],
    method: Method,
    body: Uint8Array,
    suffices: (reply: ByteReader) => boolean = () => false,
  ): Promise<void> {
    const { clock, calls } = this.deps;
    const awaited = new Set(peers);
    if (awaited.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        awaited.clear();
        resolve();
      };
      const timer = clock.after(WAIT_MS, () => {
        for (const peer of awaited) this.lateUntilMs.set(peer, clock.monotonicMs() + LATE_MS);
        end();
      });
      for (const peer of peers)
        calls.call(peer, method, body, CALL_MS, (outcome) => {
          if (!awaited.delete(peer)) return;
          if ((outcome.kind === 'reply' && suffices(outcome.body)) || awaited.size === 0) end();
        });
    });
  }
}

const encodeText = (text: string): Uint8Array => new ByteWriter().latin1(text).view();
