/** The faults that make a client abandon an attempt, which then appears after the client's later calls. */

import type { Dice } from '../simulator/world/chance.ts';
import type { Machine } from '../simulator/world/machine.ts';
import type { TestResponse } from '../support/http-server.ts';
import { isLinearizable, type Key, type Route } from './client.ts';
import { type Cluster, type Connection, type HttpRequest, OWNERS, PATIENCE_MS } from './cluster.ts';
import { describeResponse } from './responses.ts';

export interface Stall extends Route {
  /** Whether the client avoids the node, because it hangs or is cut off. */
  affects(machine: Machine): boolean;
  /** Lets the abandoned attempt appear. */
  release(): Promise<void>;
  /** Whether the abandoned attempt has yet to begin, at a node that may count fallbacks. */
  readonly mayCountFallbacks: boolean;
  /** Resolves once the abandoned attempt has ended at its node, with the response that its client has missed. */
  end(): Promise<TestResponse | undefined>;
}

/** The Node client leaves a hanging node after about this time. */
const LEAVES_MS = 500;
/** Other clients may leave it before any node has noticed the fault. */
const LEAVES_EARLY_MS = 150;
/** The default `timeout`. No request begins later than this after it was sent. */
const TIMEOUT_MS = 2000;

type Note = (text: string) => void;

export function drawStall(dice: Dice, cluster: Cluster, key: Key, note: Note): Stall {
  if (dice.chance(0.55)) return new LateArrival(cluster, key, note);
  const { bucket } = key;
  const hasFallbacks = cluster.machines.length > OWNERS && bucket.properties.sloppy === true && !isLinearizable(bucket);
  const state = dice.pick(['is paused', 'is paused', 'is cut off', 'runs'] as const);
  return new LateBeginning(dice, cluster, state, hasFallbacks, note);
}

function cutOff({ network, machines }: Cluster, { id }: Machine): void {
  for (const other of machines.filter((machine) => machine.id !== id)) {
    network.cut(id, other.id);
    network.cut(other.id, id);
  }
}

async function awaitEnd(connection: Connection | undefined, note: Note): Promise<TestResponse | undefined> {
  if (connection === undefined) return undefined;
  const response = await connection.response(PATIENCE_MS);
  note(`the abandoned attempt has ended: ${describeResponse(response)}`);
  connection.close();
  return response;
}

/** An owner stores the attempt, and is cut off before it has sent it on. So is a node that has forwarded it. */
class LateArrival implements Stall {
  readonly delayMsMax = 0;
  readonly mayCountFallbacks = false;
  private cut: readonly Machine[] = [];
  private abandoned: Connection | undefined;

  constructor(
    private readonly cluster: Cluster,
    private readonly key: Key,
    private readonly note: Note,
  ) {}

  affects(machine: Machine): boolean {
    return this.cut.includes(machine);
  }

  async send(node: Machine, request: HttpRequest): Promise<TestResponse | undefined> {
    const { cluster } = this;
    cluster.onStore = (owner, stored) => {
      if (!stored.endsWith(this.key.address.name)) return;
      cluster.onStore = undefined;
      this.cut = [...new Set([owner, node])];
      for (const machine of this.cut) cutOff(cluster, machine);
      this.note(`FAULT: ${owner.id} stores an attempt; cut off: ${this.cut.map(({ id }) => id).join(' and ')}`);
    };
    const connection = await cluster.connect(node);
    await connection?.deliver(request);
    const response = await connection?.response(LEAVES_MS);
    cluster.onStore = undefined;
    if (response === undefined) this.abandoned = connection;
    else connection?.close();
    return response;
  }

  async release(): Promise<void> {
    this.cluster.network.heal();
    this.cut = [];
    this.note('the fault ends');
  }

  end(): Promise<TestResponse | undefined> {
    return awaitEnd(this.abandoned, this.note);
  }
}

/** The attempt waits in a socket or in the network, while its node is paused, is cut off, or runs as usual. */
class LateBeginning implements Stall {
  readonly delayMsMax = TIMEOUT_MS;
  private held: { readonly node: Machine; readonly sentMs: number; deliver(): Promise<void> } | undefined;
  private abandoned: Connection | undefined;

  constructor(
    private readonly dice: Dice,
    private readonly cluster: Cluster,
    private readonly state: 'is paused' | 'is cut off' | 'runs',
    readonly mayCountFallbacks: boolean,
    private readonly note: Note,
  ) {}

  affects(machine: Machine): boolean {
    return machine === this.held?.node;
  }

  async send(node: Machine, request: HttpRequest): Promise<undefined> {
    const { cluster, state } = this;
    const connection = await cluster.connect(node);
    const deliver = async (): Promise<void> => {
      this.note('the abandoned attempt begins');
      this.abandoned = connection;
      await connection?.deliver(request);
    };
    this.held = { node, sentMs: cluster.nowMs, deliver };
    this.note(`FAULT: an attempt is held, and ${node.id} ${state}`);
    if (state === 'is paused') node.pause();
    if (state === 'is cut off') cutOff(cluster, node);
    await cluster.pass(this.dice.pick([LEAVES_EARLY_MS, LEAVES_MS]));
  }

  async release(): Promise<void> {
    const { dice, cluster, held } = this;
    if (held === undefined) return;
    // A process that goes on reads its sockets in any order.
    if (dice.chance(0.2)) held.node.resume();
    if (cluster.nowMs - held.sentMs < TIMEOUT_MS) await held.deliver();
    held.node.resume();
    if (this.state === 'is cut off') {
      await cluster.pass(dice.pick([0, 30, 300]));
      cluster.network.heal();
    }
    this.held = undefined;
    this.note('the fault ends');
  }

  end(): Promise<TestResponse | undefined> {
    return awaitEnd(this.abandoned, this.note);
  }
}
