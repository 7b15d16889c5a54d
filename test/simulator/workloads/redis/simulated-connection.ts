import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { Registry } from 'prom-client';
import { TickBudget } from '../../../../src/platform/scheduling/tick-budget.ts';
import { configuredLimits } from '../../../../src/server/http/http-limits.ts';
import { Connection, type ConnectionDeps } from '../../../../src/server/redis/connection/connection.ts';
import { RedisServer } from '../../../../src/server/redis/server.ts';
import { Service } from '../../../../src/server/serving/service.ts';
import { encoded } from '../../../support/redis-server.ts';
import type { Machine, Serving } from '../../world/machine.ts';
import type { Group, Words } from './redis-plan.ts';
import { parseReplies, type Seen } from './replies.ts';

/** What the connections of each process share. */
const servers = new WeakMap<Serving, ConnectionDeps>();

function startServer({ id, options }: Machine, serving: Serving): ConnectionDeps {
  const { api, ports } = serving;
  const limits = configuredLimits(options.config, { openFilesMax: Infinity, heapBytesMax: Infinity });
  const tickBudget = new TickBudget(ports.clock);
  const service = new Service({
    ...ports,
    tickBudget,
    api,
    node: id,
    limits,
    version: '',
    metrics: new Registry(),
  });
  const deps: ConnectionDeps = {
    ...new RedisServer(service, serving.redis).deps,
    sendSoon: (connection) => ports.clock.after(0, () => connection.send()),
  };
  servers.set(serving, deps);
  return deps;
}

/** A client's end of the product's own {@link Connection}, in the process that runs on the machine now. */
export class SimulatedConnection {
  private readonly waiting: ((reply: Seen) => void)[] = [];
  private readonly node: Machine['node'];
  private readonly padding: string;
  private readonly socket = new Duplex({
    read: () => {},
    write: (bytes: Buffer, _encoding, done) => {
      for (const reply of parseReplies(bytes.toString('latin1'))) this.waiting.shift()?.(this.unpadded(reply));
      done();
    },
  });

  constructor(
    readonly machine: Machine,
    { id, bucket, padding }: Group,
  ) {
    this.node = machine.node;
    this.padding = '~'.repeat(padding);
    this.inProcess((serving) => {
      new Connection(this.socket as Socket, servers.get(serving) ?? startServer(machine, serving), id);
    });
    void this.send([['AUTH', bucket, 'any']]);
  }

  get isOpen(): boolean {
    return this.machine.node === this.node && !this.socket.destroyed;
  }

  /** Sends a pipeline. Never settles if the connection ends before the last reply. */
  send(commands: readonly Words[]): Promise<readonly Seen[]> {
    const text = commands.map((words) => encoded(words.map((word) => word.replace('~', this.padding)))).join('');
    this.inProcess(() => this.socket.push(text, 'latin1'));
    return Promise.all(commands.map(() => new Promise<Seen>((resolve) => this.waiting.push(resolve))));
  }

  close(): void {
    this.inProcess(() => this.socket.destroy());
  }

  private inProcess(task: (serving: Serving) => void): void {
    if (this.isOpen) void this.machine.ask(async (serving) => task(serving));
  }

  private unpadded(reply: Seen): Seen {
    if (Array.isArray(reply)) return reply.map((one) => this.unpadded(one));
    return typeof reply === 'string' ? reply.replace(this.padding, '~') : reply;
  }
}
