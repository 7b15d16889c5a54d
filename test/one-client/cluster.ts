import { Duplex } from 'node:stream';
import { setImmediate as nextTick } from 'node:timers/promises';
import { Registry } from 'prom-client';
import { subtract } from '../../src/core/causality/dot-set.ts';
import type { ObjectKey } from '../../src/core/ids.ts';
import type { Node } from '../../src/node/node.ts';
import type { Hashes } from '../../src/platform/system/hash.ts';
import { DEFAULT_HTTP_LIMITS } from '../../src/server/http/http-limits.ts';
import { createHttpServer, type HttpServer } from '../../src/server/http/server.ts';
import { configOf } from '../simulator/planning/cluster-shape.ts';
import { Machine } from '../simulator/world/machine.ts';
import type { Minted } from '../simulator/world/observed-store.ts';
import { SimulatedNetwork } from '../simulator/world/simulated-network.ts';
import { World, wallMsOf } from '../simulator/world/world.ts';
import { parseResponses, requestBytes, type TestResponse } from '../support/http-server.ts';

export interface HttpRequest {
  readonly method: string;
  readonly target: string;
  readonly headers?: readonly string[];
  readonly body?: string;
}

/** Carries one request. */
export interface Connection {
  deliver(request: HttpRequest): Promise<void>;
  /** Undefined if the connection breaks, or if no response comes in time. */
  response(withinMs: number): Promise<TestResponse | undefined>;
  close(): void;
}

/** A client waits a little longer than the default `timeout` of a request. */
export const PATIENCE_MS = 2500;

/** Of each key. */
export const OWNERS = 3;

const EXACT_CLOCK = { offsetMs: 0, rate: 1 };
const ignore = (): void => {};

/** Nodes with their HTTP servers, on the simulator's time, network and disks. Time passes only within its methods. */
export class Cluster {
  readonly world: World;
  readonly network: SimulatedNetwork;
  readonly machines: readonly Machine[];
  /** Called when a node stores a write under a new dot, before any other node can have received it. */
  onStore: ((machine: Machine, key: ObjectKey) => void) | undefined;
  /** The `Idempotency-Key` of each write that a node has stored before it had received all that the write had seen. */
  readonly storedBehind = new Set<string>();
  private readonly servers = new WeakMap<Node, HttpServer>();

  /** `log` gets the nodes' log lines. */
  constructor(seed: number, nodes: number, hashes: Hashes, log: (line: string) => void) {
    const world = new World(seed);
    const network = new SimulatedNetwork(world, { message: ignore }, true);
    const { valueBytes } = DEFAULT_HTTP_LIMITS;
    const shape = { nodes, zones: nodes, n: OWNERS, partitions: 8, keys: 0, siblings: 32, valueBytes };
    const config = configOf({ ...shape, durability: 'flush', isStrict: true, clocks: [] });
    this.world = world;
    this.network = network;
    this.machines = config.nodes.map(({ id }, index) => {
      const machine: Machine = new Machine({
        ...{ world, network, config, hashes, id, index, clock: EXACT_CLOCK },
        ...{ startsAsPrevious: false, remembersWrites: true },
        observer: {
          ...{ stored: ignore, unreadable: ignore, noted: ignore, died: ignore },
          minted: (event) => this.onMinted(machine, event),
          log: (node, level, message, fields) => log(`${node} ${level}: ${message} ${JSON.stringify(fields)}`),
          serving: (_, keys) => keys,
        },
      });
      return machine;
    });
  }

  private onMinted(machine: Machine, { key, partition, write }: Minted): void {
    const { idempotencyKey, context = [] } = write ?? {};
    const missed = subtract(context, machine.store?.causalClock(partition) ?? []);
    if (idempotencyKey !== undefined && missed.length > 0) this.storedBehind.add(idempotencyKey);
    this.onStore?.(machine, key);
  }

  /** The time on the client's clock, and on those of all nodes. */
  get nowMs(): number {
    return Math.floor(wallMsOf(this.world, EXACT_CLOCK));
  }

  /** Lets time pass, for `ms` or until `isOver`. Fails if a node has ended by itself. */
  async pass(ms: number, isOver?: () => boolean): Promise<void> {
    await this.world.run(this.world.nowMs + ms, isOver);
    for (const { id, diedOf } of this.machines) if (diedOf !== undefined) throw new Error(`${id}: ${diedOf.stack}`);
  }

  /** Sends the request on a connection of its own. Undefined if that breaks, or if no response comes in time. */
  async send(machine: Machine, request: HttpRequest): Promise<TestResponse | undefined> {
    const connection = await this.connect(machine);
    await connection?.deliver(request);
    const response = await connection?.response(PATIENCE_MS);
    connection?.close();
    return response;
  }

  /** Undefined if the node is down or paused. */
  async connect(machine: Machine): Promise<Connection | undefined> {
    const { node } = machine;
    if (node === undefined || machine.isPaused) return undefined;
    const server = await this.serverOf(machine, node);
    const chunks: Buffer[] = [];
    const socket = new Duplex({
      read: ignore,
      write(chunk: Buffer, _, done) {
        chunks.push(chunk);
        done();
      },
    });
    return {
      async deliver({ method, target, headers, body }) {
        // The server uses only the methods that a socket shares with other streams.
        server.take(socket as Parameters<HttpServer['take']>[0]);
        socket.push(requestBytes(method, target, headers, body));
        // The server begins a request in the tick after it has read it. No virtual time may pass meanwhile.
        await nextTick();
        await nextTick();
      },
      response: async (withinMs) => {
        await this.pass(withinMs, () => socket.writableEnded || machine.node !== node);
        return socket.writableEnded ? parseResponses(Buffer.concat(chunks))[0] : undefined;
      },
      close: () => void socket.destroy(),
    };
  }

  private async serverOf(machine: Machine, node: Node): Promise<HttpServer> {
    const server =
      this.servers.get(node) ??
      (await machine.ask(async ({ api, ports }) =>
        createHttpServer({
          ...{ ...ports, api, node: machine.id },
          ...{ limits: DEFAULT_HTTP_LIMITS, version: 'simulated', metrics: new Registry() },
        }),
      ));
    this.servers.set(node, server);
    return server;
  }
}
