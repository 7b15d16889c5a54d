import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';

/**
 * Stands in front of a node's port, and passes on what it gets in either direction, late: as a longer way would.
 * `delayMs` is asked for each piece. Nothing overtakes what came before it.
 */
export class SlowLink {
  private readonly sockets = new Set<Socket>();
  private readonly server: Server;

  private constructor(targetPort: number, delayMs: () => number) {
    this.server = createServer({ noDelay: true }, (socket) => {
      const target = connect({ host: '127.0.0.1', port: targetPort, noDelay: true });
      this.passOn(socket, target, delayMs);
      this.passOn(target, socket, delayMs);
    });
  }

  static async listen(host: string, port: number, targetPort: number, delayMs: () => number): Promise<SlowLink> {
    const link = new SlowLink(targetPort, delayMs);
    link.server.listen(port, host);
    await once(link.server, 'listening');
    return link;
  }

  get port(): number {
    const address = this.server.address();
    return address !== null && typeof address === 'object' ? address.port : Number.NaN;
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private passOn(source: Socket, sink: Socket, delayMs: () => number): void {
    const waiting: { readonly chunk: Buffer; readonly dueMs: number }[] = [];
    let timer: NodeJS.Timeout | undefined;
    const deliver = (): void => {
      timer = undefined;
      const nowMs = performance.now();
      for (let next = waiting[0]; next !== undefined && next.dueMs <= nowMs; next = waiting[0]) {
        sink.write(next.chunk);
        waiting.shift();
      }
      wait();
    };
    const wait = (): void => {
      const [next] = waiting;
      if (next !== undefined) timer ??= setTimeout(deliver, next.dueMs - performance.now());
    };
    this.sockets.add(source);
    source.on('data', (chunk: Buffer) => {
      waiting.push({ chunk, dueMs: performance.now() + delayMs() });
      wait();
    });
    source.on('error', () => source.destroy());
    source.on('close', () => {
      clearTimeout(timer);
      this.sockets.delete(source);
      sink.destroy();
    });
  }
}
