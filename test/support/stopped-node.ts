import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { listenAlone } from './canned-server.ts';

/**
 * A node that stands still, as after SIGSTOP: its system accepts connections and keeps what arrives. It serves all that
 * once it goes on.
 */
export class StoppedNode {
  private readonly http: ReturnType<typeof createHttpServer>;
  private readonly sockets: Socket[] = [];
  private readonly server: Server;
  private isStopped = true;

  private constructor(serve: RequestListener) {
    this.http = createHttpServer(serve);
    this.server = createServer({ pauseOnConnect: true }, (socket) => {
      socket.on('error', () => {});
      this.sockets.push(socket);
      if (!this.isStopped) this.serve(socket);
    });
  }

  static async start(serve: RequestListener): Promise<StoppedNode> {
    const node = new StoppedNode(serve);
    await listenAlone(node.server);
    return node;
  }

  /** `127.0.0.1:PORT`. */
  get address(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  goOn(): void {
    this.isStopped = false;
    for (const socket of this.sockets) this.serve(socket);
  }

  private serve(socket: Socket): void {
    this.http.emit('connection', socket);
    socket.resume();
  }

  async stop(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    await new Promise((resolve) => this.server.close(resolve));
  }
}
