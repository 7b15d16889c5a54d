/**
 * For a client that waits for each response, Quorate behaves like one map in memory, or says that it could not. A run
 * tests that over HTTP, through a few faults and the time after each, when nodes have yet to catch up.
 */

import { loadHashes } from '../../src/platform/system/hash.ts';
import { Dice, mix } from '../simulator/world/chance.ts';
import type { Machine } from '../simulator/world/machine.ts';
import { LABEL } from '../simulator/world/world.ts';
import { Client, type Key, WrongResult } from './client.ts';
import { Cluster } from './cluster.ts';
import { drawFault, drawLatencies, slowDown } from './faults.ts';
import { CLUSTER, History, LOGS } from './history.ts';
import { NodeClientCalls } from './node-client-calls.ts';
import { OldContexts } from './old-contexts.ts';
import { type Properties, propertiesRequest } from './requests.ts';
import { drawStall } from './stalls.ts';
import { Story } from './story.ts';
import { Workload } from './workload.ts';

export interface SeedResult {
  readonly seed: number;
  /** What was wrong, the history of the key, and the command that replays it. Undefined if the seed passes. */
  readonly failure: string | undefined;
  readonly counts: Client['counts'];
  /** All requests, faults and log lines. */
  readonly trace: readonly string[];
}

const FAULTS = 2;
const ABANDONED_ATTEMPTS = 4;
/** A healthy cluster does within this time whatever the run waits for. */
const WAIT_MS_MAX = 60_000;
const POLL_MS = 200;

const hashes = await loadHashes();

export async function runSeed(seed: number): Promise<SeedResult> {
  const run = new Run(seed);
  const { history, client } = run;
  const failure = await run.all().then(
    () => undefined,
    (error: unknown) => {
      const subject = error instanceof WrongResult ? error.subject : CLUSTER;
      const what = error instanceof WrongResult ? error.message : error instanceof Error ? error.stack : error;
      const replay = `replay: npm run one-client -- --seed ${seed} --trace`;
      return [`seed ${seed}: ${subject}: ${what}`, ...history.of(subject), replay].join('\n');
    },
  );
  return { seed, failure, counts: client.counts, trace: history.all };
}

class Run {
  readonly history = new History();
  readonly client: Client;
  private readonly dice: Dice;
  private readonly cluster: Cluster;
  private readonly workload: Workload;
  /** The nodes of the latest fault, which get most requests. */
  private behind: readonly Machine[] = [];
  private calls = 0;

  constructor(seed: number) {
    this.dice = new Dice(seed);
    const nodes = this.dice.pick([3, 5]);
    this.cluster = new Cluster(seed, nodes, hashes, (line) => this.note(line, LOGS));
    this.client = new Client(this.cluster, this.history);
    this.workload = new Workload(this.dice, new Dice(mix(seed, 1)), this.client, () => this.nextNode());
    this.note(`${nodes} nodes`);
  }

  async all(): Promise<void> {
    await this.start();
    await this.workload.writeAll();
    await this.requests(8);
    for (let count = 0; count < FAULTS; count++) {
      if (this.dice.chance(this.cluster.machines.length === 5 ? 0.5 : 0.15)) await this.writeOnceInFault();
      else await this.workThroughFault();
    }
    await this.converge();
    for (let count = 0; count < ABANDONED_ATTEMPTS; count++) await this.abandonAttempt();
    await this.deleteWithOldContexts();
  }

  private async deleteWithOldContexts(): Promise<void> {
    const { dice, cluster, client } = this;
    const bucket = 'calm';
    await this.create(bucket, { conflict: dice.pick(['siblings', 'lww'] as const) });
    const address = { bucket, name: 'k', type: dice.pick(['counter', 'set', 'map'] as const) };
    await new OldContexts(dice, cluster, client, address, () => this.nextNode()).run();
  }

  private async start(): Promise<void> {
    const { cluster } = this;
    drawLatencies(this.dice, cluster);
    for (const machine of cluster.machines) machine.start();
    await this.untilReady(cluster.machines, POLL_MS);
    for (const { name, properties } of this.workload.buckets) await this.create(name, properties);
  }

  private async create(bucket: string, properties: Properties): Promise<void> {
    const send = () => this.cluster.send(this.nextNode(), propertiesRequest(bucket, properties));
    await this.until(`the creation of ${bucket}`, async () => (await send())?.status === 204);
    this.note(`${bucket} has ${properties.conflict}`, bucket);
  }

  /** Writes each key once: a second write could hide what the first has left. */
  private async writeOnceInFault(): Promise<void> {
    const { dice, cluster, workload } = this;
    await workload.writeAll();
    await this.converge();
    await this.duringFault(async () => {
      await cluster.pass(dice.pick([10, 1500]));
      await workload.writeAll();
    });
    await this.untilReady(this.behind, POLL_MS);
    await this.converge();
  }

  private async workThroughFault(): Promise<void> {
    const { dice, cluster, workload } = this;
    if (dice.chance(0.6)) await this.converge();
    await this.duringFault(async () => {
      await this.requests(dice.whole(5, 30));
      if (dice.chance(0.5)) await cluster.pass(dice.whole(2000, 6000));
    });
    const { behind } = this;
    if (dice.chance(0.5)) this.note(slowDown(dice, cluster, behind));
    if (dice.chance(0.8)) await this.untilReady(behind, 4);
    if (dice.chance(0.5)) await workload.writeAll(dice.pick(behind));
    if (dice.chance(0.5)) await workload.retryAll();
    await this.requests(dice.whole(0, 15));
    drawLatencies(dice, cluster);
    await this.untilReady(behind, POLL_MS);
  }

  /** The client gives up on an attempt, retries elsewhere and goes on. Then the attempt appears. */
  private async abandonAttempt(): Promise<void> {
    const { dice, cluster, workload } = this;
    const key = dice.chance(0.6) ? workload.addKey() : dice.pick(workload.keys);
    const owners = await this.ownersOf(key);
    const stall = drawStall(dice, cluster, key, (text) => this.note(text));
    const keepsNode = dice.chance(0.6);
    let node: Machine | undefined;
    const nextNode = (): Machine => {
      if (node === undefined || !keepsNode || stall.affects(node))
        node = dice.pick(cluster.machines.filter((machine) => !stall.affects(machine)));
      return node;
    };
    const calls = new NodeClientCalls(this.client, key, nextNode, () => `c${++this.calls}`);
    const story = new Story(dice, cluster, calls, stall);
    await story.prepare();
    if (dice.chance(0.8)) await this.converge([key]);
    await story.tell(dice.pick(dice.chance(0.8) ? owners : cluster.machines));
    // A link that has yet to deliver what it has kept would be a second fault beside the next one.
    await cluster.pass(cluster.network.lateUntilMs - cluster.world.nowMs);
    await this.untilReady(cluster.machines, POLL_MS);
    await this.converge([key]);
  }

  private async duringFault(work: () => Promise<void>): Promise<void> {
    const { dice, cluster } = this;
    const fault = drawFault(dice, cluster, await this.ownersOf(dice.pick(this.workload.keys)));
    // Often within a request.
    const delayMs = 6 * dice.next();
    cluster.world.schedule(delayMs, LABEL.fault, () => {
      this.note(`FAULT: ${fault.name}`);
      fault.begin();
    });
    this.behind = fault.machines;
    await work();
    await cluster.pass(delayMs);
    await fault.end();
    this.note('the fault ends');
  }

  private async requests(count: number): Promise<void> {
    const { dice } = this;
    for (let sent = 0; sent < count; sent++) {
      await this.workload.step();
      if (dice.chance(0.05)) await this.cluster.pass(dice.whole(200, 2500));
    }
  }

  /** The replicas have converged once no node keeps a hint, and all owners of each key have been read. */
  private async converge(keys: readonly Key[] = this.workload.keys): Promise<void> {
    const { cluster, client } = this;
    for (const machine of [...cluster.machines, ...cluster.machines])
      await this.until(`the hints of ${machine.id}`, async () => {
        const response = await cluster.send(machine, { method: 'GET', target: '/v1/cluster/hints' });
        return response?.status === 200 && (response.json() as { targets: unknown[] }).targets.length === 0;
      });
    this.behind = [];
    for (const key of keys)
      await this.until(`the owners of ${key.subject}`, () => client.converge(this.nextNode(), key));
  }

  private async ownersOf({ address }: Key): Promise<readonly Machine[]> {
    const target = `/v1/cluster/ring?bucket=${address.bucket}&key=${address.name}`;
    const response = await this.cluster.send(this.nextNode(), { method: 'GET', target });
    if (response?.status !== 200) throw new Error(`${target} has failed: ${response?.text}`);
    const { owners } = response.json() as { owners: string[] };
    return this.cluster.machines.filter(({ id }) => owners.includes(id));
  }

  private nextNode(): Machine {
    const runs = ({ node, isPaused }: Machine): boolean => node !== undefined && !isPaused;
    const behind = this.behind.filter(runs);
    return this.dice.pick(behind.length > 0 && this.dice.chance(0.5) ? behind : this.cluster.machines.filter(runs));
  }

  private async untilReady(machines: readonly Machine[], pollMs: number): Promise<void> {
    for (const machine of machines) {
      const isReady = (): boolean => machine.node !== undefined && machine.node.api.notReady() === undefined;
      await this.until(`${machine.id} to be ready`, async () => isReady(), pollMs);
    }
  }

  private async until(what: string, isDone: () => Promise<boolean>, pollMs = POLL_MS): Promise<void> {
    const endMs = this.cluster.nowMs + WAIT_MS_MAX;
    while (!(await isDone())) {
      if (this.cluster.nowMs > endMs) throw new Error(`waited ${WAIT_MS_MAX} ms for ${what}`);
      await this.cluster.pass(pollMs);
    }
  }

  private note(text: string, subject = CLUSTER): void {
    this.history.add(subject, text, this.cluster.world.nowMs);
  }
}
