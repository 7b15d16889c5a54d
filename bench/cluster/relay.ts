import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';

/** Stands for the end of a connection. */
const END = Buffer.alloc(0);

/**
 * Where nodes dial each other. A node has one port number to listen on and to announce, so the relay needs a second
 * loopback address. macOS has only one for IPv4, and Linux containers often have none for IPv6.
 */
export const RELAY_HOST = process.platform === 'linux' ? '127.0.1.1' : '::1';

/** Forwards TCP connections with a delay in each direction, as a longer network path would. Keeps the order of bytes. */
export class Relay {
  private readonly sockets = new Set<Socket>();
  private readonly pipes = new Set<Pipe>();
  private readonly servers: Server[] = [];

  /** `delayMs` is called for each piece of a connection. */
  constructor(private readonly delayMs: () => number) {}

  /** Forwards this port of {@link RELAY_HOST} to the same port of 127.0.0.1. */
  async listen(port: number): Promise<void> {
    const server = createServer({ noDelay: true }, (socket) => {
      const target = connect({ host: '127.0.0.1', port, noDelay: true });
      this.passOn(socket, target);
      this.passOn(target, socket);
    });
    this.servers.push(server);
    await once(server.listen(port, RELAY_HOST), 'listening').catch((cause: Error) => {
      throw new Error(`delays between nodes need the loopback address ${RELAY_HOST}: ${cause.message}`, { cause });
    });
  }

  close(): void {
    for (const server of this.servers) server.close();
    for (const socket of this.sockets) socket.destroy();
    for (const pipe of this.pipes) pipe.deliverUpTo(Number.POSITIVE_INFINITY);
  }

  private passOn(source: Socket, sink: Socket): void {
    const pipe = new Pipe(sink, () => this.pipes.delete(pipe));
    this.pipes.add(pipe);
    this.sockets.add(source);
    source.on('data', (piece: Buffer) => pipe.add(piece, this.delayMs()));
    source.on('error', () => source.destroy());
    source.on('close', () => {
      this.sockets.delete(source);
      pipe.add(END, sink.destroyed ? 0 : this.delayMs());
    });
  }
}

/** One direction of one connection. */
class Pipe {
  private readonly waiting: { readonly piece: Buffer; readonly dueMs: number }[] = [];
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly sink: Socket,
    private readonly onEnd: () => void,
  ) {}

  add(piece: Buffer, delayMs: number): void {
    const nowMs = performance.now();
    if (this.waiting.push({ piece, dueMs: nowMs + delayMs }) === 1) this.deliverUpTo(nowMs);
  }

  deliverUpTo(atMs: number): void {
    clearTimeout(this.timer);
    for (let next = this.waiting[0]; next !== undefined && next.dueMs <= atMs; next = this.waiting[0]) {
      this.waiting.shift();
      this.deliver(next.piece);
    }
    const dueMs = this.waiting[0]?.dueMs;
    if (dueMs !== undefined) this.timer = setTimeout(() => this.deliverUpTo(performance.now()), dueMs - atMs);
  }

  private deliver(piece: Buffer): void {
    if (piece === END) {
      this.sink.destroySoon();
      this.onEnd();
    } else if (this.sink.writable) {
      this.sink.write(piece);
    }
  }
}
