/** A node's Redis port, with the three commands that `churn` sends. */
import { openConnection } from './connection.ts';
import { NOT_FOUND, type Operation, type Session, type SessionOptions } from './store.ts';

/** `line` is the reply's first line, such as `+OK`, `$-1` or `-ERR ...`. */
interface Reply {
  readonly line: string;
}

/** `address`: `redis://bucket:password@host:port`. */
export async function openRedisSession(address: string, options: SessionOptions): Promise<Session> {
  const connection = await openConnection(address, options.timeoutMs, new ReplyReader());
  const ask = (command: readonly string[]) =>
    connection.send(`*${command.length}\r\n${command.map((part) => `$${part.length}\r\n${part}\r\n`).join('')}`);
  const { username, password } = new URL(address);
  const greeting = await ask(['AUTH', username, password]);
  if (typeof greeting === 'string' || greeting.line !== '+OK') {
    connection.close();
    throw new Error(`AUTH failed: ${typeof greeting === 'string' ? greeting : greeting.line}`);
  }
  return {
    get isOpen() {
      return connection.isOpen();
    },
    async run(operation) {
      const reply = await ask(commandOf(operation, options));
      if (typeof reply === 'string') return reply;
      if (!reply.line.startsWith('-')) return reply.line === '$-1' ? NOT_FOUND : undefined;
      const message = reply.line.slice(1);
      options.explain?.(operation, message);
      return message.split(' ')[0];
    },
    close: connection.close,
  };
}

function commandOf({ kind, key, ttlS }: Operation, { nextValue }: SessionOptions): readonly string[] {
  if (kind === 'read') return ['GET', key];
  if (kind === 'delete') return ['DEL', key];
  return ['SET', key, nextValue().bytes.toString('latin1'), ...(ttlS ? ['EX', `${ttlS}`] : [])];
}

/** Reads one reply of RESP 2 at a time. None of the commands returns an array. */
export class ReplyReader {
  private text = '';

  push(chunk: Buffer): Reply | undefined {
    this.text += chunk.toString('latin1');
    const end = this.text.indexOf('\r\n');
    if (end < 0) return undefined;
    const line = this.text.slice(0, end);
    const valueBytes = /^\$\d+$/.test(line) ? Number(line.slice(1)) + 2 : 0;
    if (this.text.length < end + 2 + valueBytes) return undefined;
    this.text = '';
    return { line };
  }
}
