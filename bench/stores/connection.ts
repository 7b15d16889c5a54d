import { once } from 'node:events';
import { connect } from 'node:net';
import { connect as secureConnect } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { operatorAt } from '../cluster/operator.ts';
import { CONNECTION, type Failure, TIMEOUT } from './store.ts';

interface Reader<Answer> {
  /** Returns the response once it is complete. Throws if it is malformed. */
  push(chunk: Buffer): Answer | undefined;
  /** Whether the server closes the connection after this response. */
  isLast?(answer: Answer): boolean;
}

/**
 * One kept connection, one request at a time, each with a deadline. After a failure the connection is closed for good:
 * a late answer to one request must never be taken for the answer to the next. Rejects when there is no connection
 * after `timeoutMs`.
 */
export async function openConnection<Answer extends object>(
  address: string,
  timeoutMs: number,
  reader: Reader<Answer>,
) {
  const { hostname, port } = urlToHttpOptions(new URL(address));
  const operator = operatorAt(address);
  const to = { host: hostname ?? '', port: Number(port || (operator ? 443 : 80)), noDelay: true };
  const socket = operator ? secureConnect({ ...to, ca: operator.ca }) : connect(to);
  await once(socket, operator ? 'secureConnect' : 'connect', { signal: AbortSignal.timeout(timeoutMs) }).catch(
    (error: Error) => {
      socket.destroy();
      throw error;
    },
  );
  let isOpen = true;
  let settle: ((answer: Answer | Failure) => void) | undefined;
  const answered = (answer: Answer | Failure): void => {
    const waiting = settle;
    settle = undefined;
    waiting?.(answer);
  };
  const end = (): void => {
    isOpen = false;
    clearTimeout(timer);
    socket.destroy();
  };
  const fail = (why: Failure): void => {
    end();
    answered(why);
  };
  // One timer for all requests of the connection, put back by each: a timer for each request costs the client more.
  const timer = setTimeout(() => settle && fail(TIMEOUT), timeoutMs);
  socket.on('error', () => fail(CONNECTION));
  socket.on('close', () => fail(CONNECTION));
  socket.on('data', (chunk) => {
    try {
      const answer = reader.push(chunk);
      if (answer === undefined) return;
      if (reader.isLast?.(answer)) end();
      answered(answer);
    } catch {
      fail(CONNECTION);
    }
  });
  return {
    isOpen: () => isOpen,
    close: () => fail(CONNECTION),
    /** Sends Latin-1 text, and bytes after it. Resolves to the response, or to why there is none. */
    send(text: string, bytes?: Buffer): Promise<Answer | Failure> {
      if (!isOpen) return Promise.resolve(CONNECTION);
      timer.refresh();
      return new Promise((resolve) => {
        settle = resolve;
        if (bytes === undefined) return void socket.write(text, 'latin1');
        socket.cork();
        socket.write(text, 'latin1');
        socket.write(bytes);
        socket.uncork();
      });
    },
  };
}
