/**
 * Updates one counter, set or map, and deletes it with the contexts of earlier reads, while nothing fails. It compares
 * the reads before and after each write (docs/data-types.md):
 *
 * - A delete never makes a value appear, and what it leaves expires as before.
 * - What is added to a missing key without a `ttl` gets the expiry that the 404 has shown, and no other.
 */

import type { Dice } from '../simulator/world/chance.ts';
import type { Machine } from '../simulator/world/machine.ts';
import { type Client, WrongResult } from './client.ts';
import type { Cluster, HttpRequest } from './cluster.ts';
import { type Item, MARGIN_MS } from './reference.ts';
import { type Address, drawWrite, pathOf, type WriteRequest } from './requests.ts';
import { isFailure, shownIn, siblingsOf } from './responses.ts';

const WRITES = 10;
const MIX = { deletes: 0.6, expiries: 0.4 };
/** The longest lets the short `ttl`s pass, but not the time for which an expired value is still stored. */
const PAUSES_MS = [0, 0, 0, 0, 2100];

interface Seen {
  readonly items: readonly Item[];
  /** Infinity: never. */
  readonly expiresMs: number;
  readonly context: string | undefined;
}

export class OldContexts {
  private readonly subject: string;

  /** The key's bucket has no `ttl`. */
  constructor(
    private readonly dice: Dice,
    private readonly cluster: Cluster,
    private readonly client: Client,
    private readonly address: Address,
    private readonly nextNode: () => Machine,
  ) {
    this.subject = `${address.bucket}/${address.name}`;
  }

  /** Errors: WrongResult. */
  async run(): Promise<void> {
    const { dice } = this;
    const contexts: string[] = [];
    for (let count = 0; count < WRITES; count++) {
      await this.cluster.pass(dice.pick(PAUSES_MS));
      const before = await this.read();
      if (before.context !== undefined) contexts.push(before.context);
      const write = drawWrite(dice, MIX, this.address, false, `o${count}`);
      const isOld = write.method === 'DELETE' && contexts.length > 0 && dice.chance(0.9);
      const headers = [
        ...(write.headers ?? []),
        ...(isOld ? [`Causal-Context: ${dice.pick(contexts)}`] : []),
        ...(dice.chance(0.5) ? [`Idempotency-Key: o${count}`, 'Idempotency-Age: 0'] : []),
      ];
      await this.send({ ...write, headers }, [204]);
      const problem = this.problemOf(write, before, await this.read());
      if (problem !== undefined) throw new WrongResult(this.subject, problem);
    }
  }

  private problemOf({ method, ttl }: WriteRequest, before: Seen, after: Seen): string | undefined {
    if (after.items.length === 0) return undefined;
    const change = `from ${before.expiresMs} to ${after.expiresMs}`;
    if (method === 'DELETE') {
      if (!after.items.every((item) => wasShown(item, before))) return 'a delete has made a value appear';
      return after.expiresMs === before.expiresMs ? undefined : `a delete has changed the expiry ${change}`;
    }
    const isNew = before.items.length === 0 && ttl === 'default' && before.expiresMs > this.cluster.nowMs + MARGIN_MS;
    return isNew && after.expiresMs !== before.expiresMs ? `an addition has changed the expiry ${change}` : undefined;
  }

  /** All owners have the key's writes afterwards, so that none is in flight during the next one. */
  private async read(): Promise<Seen> {
    const response = await this.send({ method: 'GET', target: `${pathOf(this.address)}?r=all` }, [200, 404]);
    const { 'quorate-expires': expires, 'causal-context': context } = response.headers;
    const { items } = shownIn(siblingsOf(response), this.address.type);
    return { items, context, expiresMs: expires === undefined ? Number.POSITIVE_INFINITY : Date.parse(expires) };
  }

  private async send(request: HttpRequest, statuses: readonly number[]) {
    const response = await this.client.send(this.nextNode(), this.subject, request, statuses);
    if (response !== undefined && !isFailure(response)) return response;
    throw new WrongResult(this.subject, 'a request has failed without a fault');
  }
}

/** A delete can take a part of a sum. */
const wasShown = ({ field, value }: Item, { items }: Seen): boolean =>
  items.some((one) => one.field === field && (typeof value === 'number' || one.value === value));
