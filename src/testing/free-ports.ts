import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';

const FIRST_PORT = 10_000;
const BLOCK_PORTS = 20;
/** All below 32768, where the system gives out no ports of its own accord. */
const BLOCKS = 1100;

let unused: number[] = [];

/**
 * Ports of 127.0.0.1 that nobody listens on now, and that this function gives to nobody else before this process ends:
 * a node that is killed and started again finds its ports as it left them, whatever is started beside it meanwhile.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = unused.shift();
    if (port === undefined) {
      unused = await claimedPorts();
      continue;
    }
    const server = await listening(port);
    if (server === undefined) continue;
    await new Promise((resolve) => server.close(resolve));
    ports.push(port);
  }
  return ports;
}

/** The first of `count` such ports in a row. Fewer than 20. */
export async function freePortRange(count: number): Promise<number> {
  if (count >= BLOCK_PORTS) throw new RangeError(`expected fewer than ${BLOCK_PORTS} ports in a row, not ${count}`);
  for (;;) {
    const ports = await freePorts(count);
    const [first = 0] = ports;
    if (ports.every((port, i) => port === first + i)) return first;
  }
}

/**
 * Claims a block by listening on its first port until this process ends, and returns its other ports. Other processes
 * skip a block whose first port is taken.
 */
async function claimedPorts(): Promise<number[]> {
  const start = randomInt(BLOCKS);
  for (let i = 0; i < BLOCKS; i++) {
    const first = FIRST_PORT + ((start + i) % BLOCKS) * BLOCK_PORTS;
    const guard = await listening(first);
    if (guard === undefined) continue;
    guard.unref();
    return Array.from({ length: BLOCK_PORTS - 1 }, (_, i) => first + 1 + i);
  }
  throw new Error(`no ports of 127.0.0.1 are free between ${FIRST_PORT} and ${FIRST_PORT + BLOCKS * BLOCK_PORTS}`);
}

/** Returns undefined if the port is taken. Rejects on any other error, as in a sandbox that forbids listening. */
function listening(port: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    // Windows reports its reserved ports as EACCES.
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' || error.code === 'EACCES' ? resolve(undefined) : reject(error),
    );
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => resolve(server));
  });
}
