import type { Service } from '../../serving/service.ts';
import { CommandError } from '../commands/command.ts';
import type { Reply } from '../protocol/reply.ts';
import { problemOf, runScript, sha1 } from './lua-command.ts';
import type { LocalScripts, ScriptExchange } from './script-exchange.ts';

/** Maximum memory for all texts. Most programs have a few, of some hundred bytes. */
const BYTES_MAX = 16 * 1024 * 1024;
/** Approximate overhead of an entry. */
const ENTRY_BYTES = 200;
/** One `SCRIPT EXISTS` asks other nodes for at most this many scripts. */
const FETCHES_MAX = 1000;
const SHA = /^[0-9a-f]{40}$/;

/**
 * The script cache of a node. Clients send a text once, and then only its hash, to any node. So a node fetches a script
 * that it lacks from the others. `SCRIPT LOAD` also copies it to them, since its client may not keep the text. `EVAL`
 * does not: some programs generate a new script for each call.
 */
export class Scripts implements LocalScripts {
  /** Resolves when the other nodes have followed the latest {@link load} or {@link flush}. */
  shared = Promise.resolve();
  /** By hash, oldest first: the order of eviction. */
  private readonly entries = new Map<string, { readonly text: string; isShared: boolean }>();
  private bytes = 0;

  constructor(
    private readonly service: Pick<Service, 'options' | 'api'>,
    private readonly exchange: ScriptExchange,
  ) {
    exchange.local = this;
  }

  /** Caches the script on all nodes, and returns its hash. Errors: `ERR` if it does not compile. */
  load(text: string): string {
    this.compile(text);
    const sha = sha1(text);
    const entry = this.entries.get(sha);
    if (entry?.isShared === false) {
      entry.isShared = true;
      this.shared = this.exchange.share(text);
    }
    return sha;
  }

  /** Caches the script of an `EVAL`, unless it does not compile: then running it returns the error. */
  keepIfValid(text: string): void {
    try {
      this.compile(text);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
    }
  }

  /** Caches the script on this node. Errors: `ERR` if it does not compile. */
  private compile(text: string): void {
    if (this.entries.has(sha1(text))) return;
    const problem = problemOf(text, this.service.api.nowMs());
    if (problem !== undefined) throw new CommandError(problem);
    this.keep(text);
  }

  keep(text: string): void {
    const sha = sha1(text);
    if (this.entries.has(sha)) return;
    this.entries.set(sha, { text, isShared: false });
    this.bytes += ENTRY_BYTES + text.length;
    for (const [first, oldest] of this.entries) {
      if (this.bytes <= BYTES_MAX) break;
      this.entries.delete(first);
      this.bytes -= ENTRY_BYTES + oldest.text.length;
    }
  }

  get(sha: string): string | undefined {
    return this.entries.get(sha.toLowerCase())?.text;
  }

  /** Those of the hashes that another node may know, but this one does not. */
  missing(hashes: readonly string[]): readonly string[] {
    return hashes.map((sha) => sha.toLowerCase()).filter((sha) => !this.entries.has(sha) && SHA.test(sha));
  }

  /** Never rejects. */
  async pull(missing: readonly string[]): Promise<void> {
    for (const sha of missing.slice(0, FETCHES_MAX)) await this.exchange.pull(sha);
  }

  /** Clears the caches of all nodes. */
  flush(): void {
    this.clear();
    this.shared = this.exchange.flush();
  }

  clear(): void {
    this.entries.clear();
    this.bytes = 0;
  }

  /** Errors: `NOSCRIPT`, after which the client sends the text. */
  textOf(sha: string): string {
    const text = this.get(sha);
    if (text === undefined) throw new CommandError('NOSCRIPT No matching script. Please use EVAL.');
    return text;
  }

  /** Runs a script without keys on this node, since it changes nothing. */
  runWithoutKey(text: string, args: readonly string[], isReadOnly: boolean): Reply {
    const { random, limits } = this.service.options;
    const env = { nowMs: this.service.api.nowMs(), seed: random.next(), bytesMax: limits.valueBytes };
    try {
      return runScript({ text, key: undefined, args, isReadOnly }, undefined, env)[0];
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      throw error;
    }
  }
}
