import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';

/** `there`: from the side that has connected. */
export type Direction = 'there' | 'back';

/**
 * The delay of one piece of a connection, in milliseconds. Its end is an empty piece. Infinity holds it until
 * {@link SlowLink.release}, as TCP retransmits what a network has lost.
 */
export type Delay = (direction: Direction, piece: Buffer) => number;

const END = Buffer.alloc(0);

/**
 * Stands in front of a node's port, and passes on what it gets in either direction, late: as a longer way would.
 * Nothing overtakes what came before it.
 */
export class SlowLink {
  private readonly sockets = new Set<Socket>();
  private readonly pipes = new Set<Pipe>();
  private readonly server: Server;

  private constructor(targetPort: number, newDelay: () => Delay) {
    this.server = createServer({ noDelay: true }, (socket) => {
      const target = connect({ host: '127.0.0.1', port: targetPort, noDelay: true });
      const delay = newDelay();
      this.passOn(socket, target, (piece) => delay('there', piece));
      this.passOn(target, socket, (piece) => delay('back', piece));
    });
  }

  /** `newDelay` is called for each connection. */
  static async listen(host: string, port: number, targetPort: number, newDelay: () => Delay): Promise<SlowLink> {
    const link = new SlowLink(targetPort, newDelay);
    link.server.listen(port, host);
    await once(link.server, 'listening');
    return link;
  }

  get port(): number {
    const address = this.server.address();
    return address !== null && typeof address === 'object' ? address.port : Number.NaN;
  }

  /** Delivers all waiting pieces now. */
  release(): void {
    for (const pipe of this.pipes) pipe.deliverUpTo(Number.POSITIVE_INFINITY);
  }

  close(): void {
    this.server.close();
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
