import type { Service } from '../../serving/service.ts';
import { CommandError } from '../commands/command.ts';
import type { Reply } from '../reply.ts';
import { problemOf, runScript, sha1 } from './lua-command.ts';

/** Maximum memory for all texts. Most programs have a few, of some hundred bytes. */
const BYTES_MAX = 16 * 1024 * 1024;
/** Approximate overhead of an entry. */
const ENTRY_BYTES = 200;

/**
 * The script cache of a node. Clients send a text once, and then only its hash. Other nodes do not know the hash, and
 * clients send them the text again, as after a restart of Redis.
 */
export class Scripts {
  /** By hash, oldest first: the order of eviction. */
  private readonly texts = new Map<string, string>();
  private bytes = 0;

  constructor(private readonly service: Pick<Service, 'options'>) {}

  /** Caches the script and returns its hash. Errors: `ERR` if it does not compile. */
  load(text: string): string {
    const sha = sha1(text);
    if (this.texts.has(sha)) return sha;
    const problem = problemOf(text, this.service.options.clock.wallMs());
    if (problem !== undefined) throw new CommandError(problem);
    this.keep(sha, text);
    return sha;
  }

  /** Caches the script of an `EVAL`, unless it does not compile: then running it returns the error. */
  keepIfValid(text: string): void {
    try {
      this.load(text);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
    }
  }

  private keep(sha: string, text: string): void {
    this.texts.set(sha, text);
    this.bytes += ENTRY_BYTES + text.length;
    for (const [first, oldest] of this.texts) {
      if (this.bytes <= BYTES_MAX) break;
      this.texts.delete(first);
      this.bytes -= ENTRY_BYTES + oldest.length;
    }
  }

  has(sha: string): boolean {
    return this.texts.has(sha.toLowerCase());
  }

  flush(): void {
    this.texts.clear();
    this.bytes = 0;
  }

  /** Errors: `NOSCRIPT`, after which the client sends the text. */
  textOf(sha: string): string {
    const text = this.texts.get(sha.toLowerCase());
    if (text === undefined) throw new CommandError('NOSCRIPT No matching script. Please use EVAL.');
    return text;
  }

  /** Runs a script without keys on this node, since it changes nothing. */
  runWithoutKey(text: string, args: readonly string[], isReadOnly: boolean): Reply {
    const { clock, random, limits } = this.service.options;
    const env = { nowMs: clock.wallMs(), seed: random.next(), bytesMax: limits.valueBytes };
    try {
      return runScript({ text, key: undefined, args, isReadOnly }, undefined, env)[0];
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      throw error;
    }
  }
}
