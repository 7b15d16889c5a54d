import type { Dice } from '../simulator/world/chance.ts';
import type { Machine } from '../simulator/world/machine.ts';
import { isLinearizable } from './client.ts';
import type { Cluster } from './cluster.ts';
import type { FirstAttempt, NodeClientCalls } from './node-client-calls.ts';
import { MARGIN_MS } from './reference.ts';
import { drawWrite, type Mix, type WriteRequest } from './requests.ts';
import { outcomeOf } from './responses.ts';
import type { Stall } from './stalls.ts';

/** More keyed writes than a key remembers of those that were not retried (docs/reference/retries.md). */
const MANY_WRITES = 10;
/** A story waits only for an expiry that is at most this far away. */
const SHORT_TTL_MS = 5000;
const DRAWS_MAX = 20;

const PLAIN: Mix = { deletes: 0, expiries: 0 };
const EXPIRING: Mix = { deletes: 0, expiries: 1 };

const hasShortTtl = ({ ttl }: WriteRequest): boolean => typeof ttl === 'number' && ttl <= SHORT_TTL_MS;
/** Only a put lifts an expiry without naming another. */
const isLasting = (write: WriteRequest): boolean =>
  typeof write.ttl === 'number' ? !hasShortTtl(write) : write.method === 'PUT';

/** Draws the calls for one key around an abandoned attempt. The later calls tend to undo or outlast that attempt. */
export class Story {
  private readonly mix: Mix;
  /** Whether puts and deletes are those of `update`. */
  private readonly usesUpdate: boolean;
  /** Whether the abandoned attempt has a short `ttl`, which the next write lifts. */
  private readonly liftsExpiry: boolean;
  /** Whether more writes follow the retry than a key remembers. */
  private readonly writesMany: boolean;

  constructor(
    private readonly dice: Dice,
    private readonly cluster: Cluster,
    private readonly calls: NodeClientCalls,
    private readonly stall: Stall,
  ) {
    this.mix = { deletes: 0.2, expiries: dice.pick([0, 0.5, 0.5, 0.9]) };
    this.usesUpdate = calls.key.address.type === 'value' && dice.chance(0.5);
    this.liftsExpiry = dice.chance(calls.key.address.type === 'value' ? 0.15 : 0.4);
    this.writesMany = dice.chance(calls.key.address.type === 'value' ? 0.5 : 0.1);
  }

  async prepare(): Promise<void> {
    if (this.liftsExpiry) await this.writeSome(this.dice.whole(1, 3), PLAIN);
    else await this.writeSome(this.dice.whole(0, 3), { deletes: 0, expiries: this.mix.expiries / 3 });
  }

  /** `node` gets the attempt that the client abandons. */
  async tell(node: Machine): Promise<void> {
    const { dice, calls, stall } = this;
    const abandoned = this.liftsExpiry ? this.drawSuch(EXPIRING, hasShortTtl) : this.draw(this.mix);
    await this.call(abandoned, { node, route: stall });
    const retriedMs = this.cluster.nowMs;
    const mixes = calls.key.address.type === 'value' ? [EXPIRING, PLAIN, PLAIN] : [EXPIRING];
    const lifting = this.liftsExpiry ? this.drawSuch(dice.pick(mixes), isLasting) : undefined;
    if (lifting !== undefined) await this.call(lifting);
    else await this.writeSome(dice.pick([0, 1, 1, 2]), dice.pick([this.mix, PLAIN]));
    if (this.writesMany) await this.writeSome(MANY_WRITES, PLAIN);
    if (dice.chance(this.liftsExpiry ? 0.2 : 0.7)) await this.undo(abandoned);
    if (stall.delayMsMax === 0) await this.outlast(abandoned, retriedMs, lifting);
    await calls.get();
    await stall.release();
    if (dice.chance(0.3) && !stall.mayCountFallbacks) await this.writeSome(dice.whole(1, 3), this.mix);
    const response = await stall.end();
    if (stall.mayCountFallbacks && response !== undefined && !['exact', 'not applied'].includes(outcomeOf(response)))
      calls.allowRepetition(abandoned);
    await calls.get();
  }

  /** Removes what the write has added, or adds what it has removed. */
  private async undo({ adds, removes }: WriteRequest): Promise<void> {
    const mix = { deletes: this.dice.pick([0.1, 0.8]), expiries: 0 };
    await this.call(this.drawSuch(mix, (write) => adds.some(write.removes) || write.adds.some(removes)));
  }

  /** Waits until the `ttl` of the write has passed, or now and then until that of another write may have. */
  private async outlast(write: WriteRequest, retriedMs: number, lifting: WriteRequest | undefined): Promise<void> {
    const { dice, cluster } = this;
    const isShort = hasShortTtl(write);
    if (!dice.chance(isShort ? 0.8 : this.mix.expiries / 4)) return;
    await cluster.pass(retriedMs + (isShort ? Number(write.ttl) : SHORT_TTL_MS) + MARGIN_MS + 100 - cluster.nowMs);
    // The repetition replaces the only entry which shows that the expiry was lifted in time.
    if (lifting?.method === 'POST' && dice.chance(0.7)) return this.call({ ...lifting });
    await this.writeSome(dice.pick([0, 1, 1, 2]), dice.pick([this.mix, PLAIN]));
  }

  private async writeSome(count: number, mix: Mix): Promise<void> {
    for (let written = 0; written < count; written++) await this.call(this.draw(mix));
  }

  private async call(write: WriteRequest, first?: FirstAttempt): Promise<void> {
    const { calls } = this;
    if (this.usesUpdate && write.method !== 'PATCH' && write.needsKey === undefined) return calls.update(write, first);
    if (calls.key.address.type !== 'value' && this.dice.chance(0.3)) await calls.get();
    await calls.write(write, first);
  }

  /** Returns any write if several draws bring no wanted one. */
  private drawSuch(mix: Mix, isWanted: (write: WriteRequest) => boolean): WriteRequest {
    for (let count = 1; ; count++) {
      const write = this.draw(mix);
      if (isWanted(write) || count === DRAWS_MAX) return write;
    }
  }

  private draw(mix: Mix): WriteRequest {
    const { key, nextId } = this.calls;
    return drawWrite(this.dice, mix, key.address, isLinearizable(key.bucket), nextId());
  }
}
