/** A minimal client of RESP 2. A complete one takes several times the processor time of Redis, and limits its rate. */
import { openConnection } from './connection.ts';
import { type Failure, TIMEOUT } from './store.ts';

/** Strings are Latin-1. */
export type Command = readonly string[];
export type Reply = string | null | Error | readonly Reply[];
export type RespConnection = Awaited<ReturnType<typeof connectResp>>;

export async function connectResp(address: string, timeoutMs: number) {
  const reader = new ReplyReader();
  const { send, ...connection } = await openConnection(address, timeoutMs, reader);
  /** Sends a pipeline. */
  const ask = (commands: readonly Command[]): Promise<readonly Reply[] | Failure> => {
    reader.expected = commands.length;
    let text = '';
    for (const command of commands) {
      text += `*${command.length}\r\n`;
      for (const part of command) text += `$${part.length}\r\n${part}\r\n`;
    }
    return send(text);
  };
  /** Closes the connection, and rejects, unless the command succeeds. */
  const call = async (...command: Command): Promise<Reply | undefined> => {
    const replies = await ask([command]);
    if (typeof replies !== 'string' && !(replies[0] instanceof Error)) return replies[0];
    connection.close();
    throw new Error(`${command[0]} failed: ${replies === TIMEOUT ? `no answer after ${timeoutMs} ms` : replies}`);
  };
  const { username, password } = new URL(address);
  if (username !== '') await call('AUTH', username, password);
  return { ...connection, ask, call };
}

/** Collects the replies to one pipeline. */
export class ReplyReader {
  expected = 0;
  private readonly replies: Reply[] = [];
  private text = '';
  private at = 0;

  push(chunk: Buffer): readonly Reply[] | undefined {
    this.text += chunk.toString('latin1');
    while (this.replies.length < this.expected) {
      this.at = 0;
      const reply = this.next();
      if (reply === undefined) return undefined;
      this.replies.push(reply);
      this.text = this.text.slice(this.at);
    }
    return this.replies.splice(0);
  }

  /** Undefined if the reply is incomplete. */
  private next(): Reply | undefined {
    const end = this.text.indexOf('\r\n', this.at);
    if (end < 0) return undefined;
    const [type, line] = [this.text[this.at], this.text.slice(this.at + 1, end)];
    this.at = end + 2;
    if (type === '+' || type === ':') return line;
    if (type === '-') return new Error(line);
    if (line === '-1') return null;
    if (type === '$') {
      this.at += Number(line) + 2;
      return this.at <= this.text.length ? this.text.slice(end + 2, this.at - 2) : undefined;
    }
    if (type !== '*') throw new Error('not a RESP reply');
    const items = Array.from({ length: Number(line) }, () => this.next());
    return items.every((item) => item !== undefined) ? items : undefined;
  }
}
