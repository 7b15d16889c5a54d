import { Readable, Writable } from 'node:stream';
import { runCli } from '../../src/cli/run-cli.ts';
import type { Finished } from './child-process.ts';

/** The last command: they share the streams of this process, so each waits for the one before. */
let last: Promise<unknown> = Promise.resolve();

/**
 * Runs one command line of `quorate` in this process, which takes a hundredth of the time of a new one. Only `start`
 * needs a process of its own: see {@link Program}.
 */
export function quorate(args: readonly string[], input: string | Uint8Array = ''): Promise<Finished> {
  const finished = last.then(() => run(args, input));
  last = finished.catch(() => {});
  return finished;
}

async function run(args: readonly string[], input: string | Uint8Array): Promise<Finished> {
  const [stdout, stderr] = [new Output(), new Output()];
  const restore = replace({ stdin: Readable.from(input.length === 0 ? [] : [Buffer.from(input)]), stdout, stderr });
  const runNode = async () => Promise.reject(new Error('a node needs a process of its own'));
  try {
    const code = await runCli(args, { version: '1.2.3', runNode });
    return { code, signal: null, stdout: stdout.bytes, stderr: stderr.bytes.toString() };
  } finally {
    restore();
  }
}

class Output extends Writable {
  private readonly chunks: Buffer[] = [];

  get bytes(): Buffer {
    return Buffer.concat(this.chunks);
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.chunks.push(chunk);
    done();
  }
}

/** Gives this process other standard streams, until the returned function is called. */
function replace(streams: Partial<Record<'stdin' | 'stdout' | 'stderr', object>>): () => void {
  const names = Object.keys(streams);
  const own = names.map((name) => [name, Object.getOwnPropertyDescriptor(process, name)] as const);
  for (const [name, value] of Object.entries(streams))
    Object.defineProperty(process, name, { value, configurable: true });
  return () => {
    for (const [name, descriptor] of own)
      if (descriptor !== undefined) Object.defineProperty(process, name, descriptor);
  };
}
