/**
 * Nodes on one machine connect by its own sockets (Unix domain sockets). With TCP, a message costs the system twice the
 * processor time.
 *
 * They have names instead of ports, in Linux' abstract namespace. Each network namespace has its own, so the same
 * processes reach a node by either, and no file is left behind.
 */
import { createServer, type Server, type Socket } from 'node:net';
import type { PeerAddress } from '../../contracts/ports.ts';

/** Node 20 truncates longer names, so nodes that differ only in the port would share one. */
const PATH_BYTES_MAX = 107;

/** The `path` of a node's socket. Undefined if the system or Node lacks such names, or it would be too long. */
export function localPath({ host, port }: PeerAddress, version = process.versions.node): string | undefined {
  // Support for these names is reliable from Node 20.8. In 20.5, a connection attempt neither succeeds nor fails.
  if (process.platform !== 'linux' || /^20\.[0-7]\./.test(version)) return undefined;
  const path = `\0quorate ${host}:${port}`;
  return Buffer.byteLength(path) <= PATH_BYTES_MAX ? path : undefined;
}

/**
 * Accepts connections from nodes on this machine. Resolves with undefined where that cannot be: they connect by TCP,
 * then. Rejects if another process has taken the name, and would get this node's messages.
 */
export async function listenLocally(at: PeerAddress, accept: (socket: Socket) => void): Promise<Server | undefined> {
  const path = localPath(at);
  if (path === undefined) return undefined;
  const server = createServer(accept);
  return new Promise((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EADDRINUSE') reject(error);
      else resolve(undefined);
    });
    server.listen({ path }, () => resolve(server));
  });
}
