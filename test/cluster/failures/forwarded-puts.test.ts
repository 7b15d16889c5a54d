/** A node forwards a put to one owner only, so the retries of the Node client must hide a bad one (rule forward-once). */
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { eventually } from '../../support/eventually.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { MACHINES, RealMachines } from '../support/real-machines.ts';

/** Enough for the bad node to be the first owner of some. */
const KEYS = 12;
/** Longer than a node takes to suspect another. */
const FROZEN_MS = 2500;

interface Started {
  /** The addresses of one client each. Most belong to a single healthy node, which must forward some of the writes. */
  readonly clients: readonly (readonly string[])[];
  readonly badPid: number;
  remove(): Promise<void>;
}

async function fiveNodes(): Promise<Started> {
  const cluster = await RealCluster.create({ nodes: 5 });
  await cluster.start();
  const urls = cluster.ids.map((id) => cluster.url(id));
  const clients = [urls, ...urls.slice(0, -1).map((url) => [url])];
  return { clients, badPid: Number(cluster.process('n5').child.pid), remove: () => cluster.remove() };
}

async function machinesWithProcesses(): Promise<Started> {
  const machines = await RealMachines.create();
  for (const machine of MACHINES) await machines.start(machine, 2);
  await machines.ready();
  const urls = MACHINES.map((machine) => machines.url(machine));
  const clients = [urls, ...urls.slice(0, -1).map((url) => [url])];
  return { clients, badPid: machines.pidOf('c.2'), remove: () => machines.remove() };
}

async function freeze(pid: number, forMs: number): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  await setTimeout(forMs);
  process.kill(pid, 'SIGCONT');
}

async function slowDown(pid: number): Promise<void> {
  for (let pauses = 0; pauses < 6; pauses++) await freeze(pid, 400).then(() => setTimeout(20));
}

describe.each([
  ['five nodes', fiveNodes],
  ['three machines with two processes each', machinesWithProcesses],
])('with %s, no update and no put with retryWrites fails', (_, start) => {
  let started: Started;
  beforeAll(async () => {
    started = await start();
  });
  afterAll(() => started.remove());

  it.each([
    ['frozen', (pid: number) => freeze(pid, FROZEN_MS)],
    ['slow', slowDown],
    ['killed', (pid: number) => process.kill(pid, 'SIGKILL')],
  ])('beside a %s node', async (bucket, harm) => {
    const callers = started.clients.flatMap((urls, at) => {
      const client = new QuorateClient(urls, { retryWrites: true });
      return [
        new Caller(client, bucket, `update${at}`, (key, text) => client.update(bucket, key, () => text)),
        new Caller(client, bucket, `blind${at}`, (key, text) => client.put(bucket, key, text)),
        new Caller(client, bucket, `chained${at}`, chainedPuts(client, bucket)),
      ];
    });
    try {
      await Promise.all(callers.map((caller) => caller.writeEachKey()));
      await harm(started.badPid);
      await Promise.all(callers.map((caller) => caller.writeEachKey()));
    } finally {
      await Promise.all(callers.map((caller) => caller.end()));
    }
    expect(callers.flatMap(({ errors }) => errors)).toEqual([]);
    for (const caller of callers) expect(await caller.read()).toEqual(caller.written);
  });
});

type Write = (key: string, text: string) => Promise<unknown>;

/** These puts read nothing, so their node learns of a bad owner only by forwarding one to it. */
function chainedPuts(client: QuorateClient, bucket: string): Write {
  const contexts = new Map<string, string>();
  return async (key, text) => {
    const context = contexts.get(key);
    contexts.set(key, (await client.put(bucket, key, text, context === undefined ? {} : { context })).context);
  };
}

/** Writes its keys in turn, and awaits each call. */
class Caller {
  readonly errors: string[] = [];
  readonly written = new Map<string, string>();
  private turns = 0;
  private isOver = false;
  private readonly work: Promise<void>;

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    name: string,
    write: Write,
  ) {
    this.work = this.run(name, write);
  }

  writeEachKey(): Promise<unknown> {
    const until = this.turns + KEYS;
    return eventually(async () => this.turns > until);
  }

  end(): Promise<void> {
    this.isOver = true;
    return this.work;
  }

  async read(): Promise<ReadonlyMap<string, string>> {
    const entryOf = async (key: string) => {
      const found = await this.client.get(this.bucket, key);
      return [key, found.kind === 'value' ? found.text() : found.kind] as const;
    };
    return new Map(await Promise.all([...this.written.keys()].map(entryOf)));
  }

  private async run(name: string, write: Write): Promise<void> {
    for (; !this.isOver; this.turns++) {
      const [key, text] = [`${name}-${this.turns % KEYS}`, `${this.turns}`];
      await write(key, text).catch((error: unknown) => this.errors.push(`${key}: ${error}`));
      this.written.set(key, text);
    }
  }
}
