import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';

/** `there`: from the side that has connected. */
export type Direction = 'there' | 'back';

/**
 * The delay of one piece of a connection, in milliseconds. Its end is an empty piece. Infinity holds it until
 * {@link Relay.release}, as TCP retransmits what a network has lost.
 */
export type Delay = (direction: Direction, piece: Buffer) => number;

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

  /** Forwards this port of {@link RELAY_HOST} to the same port of 127.0.0.1. Calls `newDelay` for each connection. */
  async listen(port: number, newDelay: () => Delay): Promise<void> {
    const server = createServer({ noDelay: true }, (socket) => {
      const target = connect({ host: '127.0.0.1', port, noDelay: true });
      const delay = newDelay();
      this.passOn(socket, target, (piece) => delay('there', piece));
      this.passOn(target, socket, (piece) => delay('back', piece));
    });
    this.servers.push(server);
    await once(server.listen(port, RELAY_HOST), 'listening').catch((cause: Error) => {
      throw new Error(`delays between nodes need the loopback address ${RELAY_HOST}: ${cause.message}`, { cause });
    });
  }

  /** Delivers all waiting pieces now. */
  release(): void {
    for (const pipe of this.pipes) pipe.deliverUpTo(Number.POSITIVE_INFINITY);
  }

  close(): void {
    for (const server of this.servers) server.close();
    for (const socket of this.sockets) socket.destroy();
    this.release();
  }

  private passOn(source: Socket, sink: Socket, delayMs: (piece: Buffer) => number): void {
    const pipe = new Pipe(sink, () => this.pipes.delete(pipe));
    this.pipes.add(pipe);
    this.sockets.add(source);
    source.on('data', (piece: Buffer) => pipe.add(piece, delayMs(piece)));
    source.on('error', () => source.destroy());
    source.on('close', () => {
      this.sockets.delete(source);
      pipe.add(END, sink.destroyed ? 0 : delayMs(END));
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
    const dueMs = this.waiting[0]?.dueMs ?? Number.POSITIVE_INFINITY;
    if (Number.isFinite(dueMs)) this.timer = setTimeout(() => this.deliverUpTo(performance.now()), dueMs - atMs);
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
