import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/** The request that a connection is serving. */
export interface ConnectionUser {
  onConnect(): void;
  onData(bytes: Buffer): void;
  /** Without an error, the server has closed the connection. */
  onClose(error?: Error): void;
}

/** TCP keep-alive: after this silence the operating system checks that the node's machine is still there. */
const KEEP_ALIVE_MS = 1000;

/** A socket that serves one request at a time. Its listeners are added once, and not for each request. */
export class Connection {
  /** Undefined while it is idle. */
  user: ConnectionUser | undefined;
  /** With TLS, this includes the check of the certificate. */
  isConnected = false;
  /** While it is idle: when it may no longer be used, by `performance.now()`. */
  expiresMs = 0;

  constructor(readonly socket: Socket) {
    socket.once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', () => {
      socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS);
      this.isConnected = true;
      this.user?.onConnect();
    });
    // Bytes on an idle connection, such as a proxy's 408, are not the response to the next request.
    socket.on('data', (bytes: Buffer) => (this.user === undefined ? this.close() : this.user.onData(bytes)));
    socket.on('error', (error) => this.lost(error));
    // Deferred: if a TLS handshake was cut off, the error that says so comes first.
    socket.on('end', () => process.nextTick(() => this.lost()));
  }

  /** One system call for both. */
  write(head: string, body: Uint8Array | undefined): void {
    const { socket } = this;
    if (body === undefined) socket.write(head, 'latin1');
    else {
      socket.cork();
      socket.write(head, 'latin1');
      socket.write(body);
      socket.uncork();
    }
  }

  close(): void {
    this.user = undefined;
    this.socket.destroy();
  }

  private lost(error?: Error): void {
    this.user?.onClose(error);
    this.close();
  }
}
