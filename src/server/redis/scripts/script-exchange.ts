import { ByteWriter } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import { type CacheEntry, SecondChanceCache } from '../../../core/second-chance-cache.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod, type Method } from '../../../platform/rpc/method.ts';
import type { AskResult } from '../../../replication/coordinator/driver/ask-machine.ts';
import type { AskRequest } from '../../../replication/coordinator/driver/ask-nodes.ts';
import { sha1 } from './lua-command.ts';

export const FETCH_SCRIPT = defineMethod('fetchScript', 62);
export const KEEP_SCRIPT = defineMethod('keepScript', 63);
export const FLUSH_SCRIPTS = defineMethod('flushScripts', 64);

export interface ExchangeDeps {
  readonly clock: Clock;
  /** The other members. */
  readonly peers: () => readonly NodeId[];
  readonly isUp: (peer: NodeId) => boolean;
  readonly askNodes: <Reply>(request: AskRequest<Reply>) => Promise<AskResult<Reply>>;
}

interface CachedScript extends CacheEntry {
  /** A byte string: one character per byte. */
  readonly text: string;
  isShared: boolean;
}

/** A client waits no longer for other nodes. */
export const WAIT_MS = 250;
/** How long a peer that has missed that time is left out, so that only one command waits for it. */
const LEFT_OUT_MS = 2000;
/** Longer scripts stay on their node: the connection also serves reads and writes. */
const TEXT_BYTES_MAX = 1024 * 1024;
/** Maximum memory for all texts. Most programs have a few, of some hundred bytes. */
const BYTES_MAX = 16 * 1024 * 1024;
/** Approximate overhead of an entry. */
const ENTRY_BYTES = 200;
/** One `SCRIPT EXISTS` asks other nodes for at most this many scripts. */
const FETCHES_MAX = 1000;
const SHA = /^[0-9a-f]{40}$/;
const EMPTY = new Uint8Array();

/**
 * The script cache of a node, and the messages that make the caches of all nodes act as one. Clients send a text once,
 * and then only its hash, to any node. So a node fetches a script that it lacks from the others. Like any cache, it
 * promises nothing: a node that is down or slow is left out, and clients send a script again after `NOSCRIPT`.
 */
export class ScriptExchange {
  /** Resolves when the other nodes have followed the latest {@link share} or {@link flush}. */
  shared: Promise<unknown> = Promise.resolve();
  private readonly cache = new SecondChanceCache<string, CachedScript>({ sizeMax: BYTES_MAX, evictedSize: 0 });
  private readonly leftOutUntilMs = new Map<NodeId, number>();

  constructor(private readonly deps: ExchangeDeps) {}

  get(sha: string): string | undefined {
    return this.cache.get(sha.toLowerCase())?.text;
  }

  /** Caches the script on this node. None is marked as used, so the oldest goes first, and never the one just loaded. */
  keep(text: string): void {
    const sha = sha1(text);
    if (this.get(sha) === undefined)
      this.cache.add(sha, { text, size: ENTRY_BYTES + text.length, wasUsed: false, isShared: false });
  }

  /** Those of the hashes that another node may know, but this one does not. */
  missing(hashes: readonly string[]): readonly string[] {
    return hashes.map((sha) => sha.toLowerCase()).filter((sha) => this.get(sha) === undefined && SHA.test(sha));
  }

  /** Copies each script from the first peer that has it, if any. */
  async pull(missing: readonly string[]): Promise<void> {
    for (const sha of missing.slice(0, FETCHES_MAX)) {
      const result = await this.ask(this.promptPeers(), FETCH_SCRIPT, (out) => out.string(sha));
      for (const text of result?.replies.values() ?? []) if (text !== undefined) this.keep(text);
    }
  }

  /**
   * Copies a cached script to the peers, so that it outlives this process. `SCRIPT LOAD` does that, since its client
   * may not keep the text. `EVAL` does not: some programs generate a new script for each call.
   */
  share(sha: string): void {
    const entry = this.cache.get(sha);
    if (entry === undefined || entry.isShared || entry.text.length > TEXT_BYTES_MAX) return;
    entry.isShared = true;
    this.shared = this.ask(this.promptPeers(), KEEP_SCRIPT, (out) => out.latin1(entry.text));
  }

  /** Clears the caches of all nodes. Slow ones are told too, or their scripts would come back, but are not awaited. */
  flush(): void {
    const prompt = this.promptPeers();
    const slow = this.deps.peers().filter((peer) => this.deps.isUp(peer) && !prompt.includes(peer));
    this.cache.deleteIf(() => true);
    void this.ask(slow, FLUSH_SCRIPTS, () => {});
    this.shared = this.ask(prompt, FLUSH_SCRIPTS, () => {});
  }

  readonly handleFetch: RequestHandler = (body, request) => {
    const text = this.get(body.string());
    request.reply(text === undefined || text.length > TEXT_BYTES_MAX ? EMPTY : new ByteWriter().latin1(text).view());
  };

  readonly handleKeep: RequestHandler = (body, request) => {
    this.keep(body.latin1());
    request.reply(EMPTY);
  };

  readonly handleFlush: RequestHandler = (_body, request) => {
    this.cache.deleteIf(() => true);
    request.reply(EMPTY);
  };

  private promptPeers(): readonly NodeId[] {
    const { peers, isUp, clock } = this.deps;
    return peers().filter((peer) => isUp(peer) && (this.leftOutUntilMs.get(peer) ?? 0) <= clock.monotonicMs());
  }

  /** Resolves when all have replied, one has sent a script, or the time is over. Undefined without nodes. */
  private async ask(nodes: readonly NodeId[], method: Method, encode: (out: ByteWriter) => void) {
    if (nodes.length === 0) return undefined;
    const result = await this.deps.askNodes({
      nodes,
      method,
      encode,
      timeoutMs: WAIT_MS,
      decode: (reply) => (reply.remaining > 0 ? reply.latin1() : undefined),
      isEnough: (texts) => [...texts.values()].some((text) => text !== undefined),
    });
    const silent = result.outcome === 'deadline' ? nodes.filter((node) => !result.replies.has(node)) : [];
    for (const node of silent) this.leftOutUntilMs.set(node, this.deps.clock.monotonicMs() + LEFT_OUT_MS);
    return result;
  }
}
