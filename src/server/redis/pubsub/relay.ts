/**
 * Pub/sub between nodes. As in Redis Cluster, every message goes to every node, so a subscription concerns only the
 * node that has it, and holds from the moment it is confirmed. Nothing is stored, and nothing is sent twice.
 */

import { type ByteReader, ByteWriter, tryDecode } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { CallOutcome } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import {
  type Census,
  type CensusQuery,
  type Publication,
  readKind,
  SUBSCRIPTION_KINDS,
  writePublication,
} from './messages.ts';
import { type LinkDeps, PeerLink, WAIT_MS } from './peer-link.ts';
import { Subscriptions } from './subscriptions.ts';

export interface RelayDeps extends LinkDeps {
  /** The other members. */
  readonly peers: () => readonly NodeId[];
}

export const COUNT_SUBSCRIBERS = defineMethod('subscribers', 61);
const CENSUS_MS = 1000;

export class Relay {
  readonly subscriptions = new Subscriptions();
  /** Messages that may not have reached a node, counted once for each such node. */
  dropped = 0;
  private readonly links = new Map<NodeId, PeerLink>();

  constructor(private readonly deps: RelayDeps) {}

  /**
   * Sends the messages before it returns, so they keep the order of the calls. Resolves to the number of receivers of
   * each, on this node and on the peers that are not slow. Never rejects.
   */
  publish(bucket: string, publications: readonly Publication[]): Promise<readonly number[]> {
    const receivers = publications.map((one) => this.subscriptions.deliver(bucket, one));
    const links = this.currentLinks();
    if (links.length === 0) return Promise.resolve(receivers);
    const out = new ByteWriter();
    for (const one of publications) writePublication(out.string(bucket), one);
    const [bytes, messages] = [out.copy(), publications.length];
    return new Promise((resolve) => {
      const awaited = new Set(links.filter((link) => link.isAwaited));
      const end = (): void => {
        timer?.cancel();
        resolve([...receivers]);
      };
      const timer = awaited.size === 0 ? undefined : this.deps.clock.after(WAIT_MS, end);
      if (awaited.size === 0) end();
      for (const link of links) {
        const done = (theirs: readonly number[] | undefined): void => {
          if (theirs === undefined) this.dropped += messages;
          for (const [at, count] of theirs?.entries() ?? []) receivers[at] = (receivers[at] ?? 0) + count;
          if (awaited.delete(link) && awaited.size === 0) end();
        };
        link.send({ bytes, messages, done });
      }
    });
  }

  /** Counts subscribers on all nodes that reply in time. Errors: value-too-large. */
  async census(query: CensusQuery): Promise<Census> {
    const { peers, isUp, calls } = this.deps;
    const total = new Map(this.subscriptions.census(query));
    const out = new ByteWriter().string(query.bucket).u8(SUBSCRIPTION_KINDS.indexOf(query.kind)).latin1(query.pattern);
    for (const name of query.names) out.latin1(name);
    const ask = (peer: NodeId) =>
      new Promise<CallOutcome>((done) => calls.call(peer, COUNT_SUBSCRIBERS, out.view(), CENSUS_MS, done));
    for (const outcome of await Promise.all(peers().filter(isUp).map(ask))) {
      if (outcome.kind === 'refused' && outcome.code === 'value-too-large')
        throw new StoreError(outcome.code, outcome.message);
      const theirs = outcome.kind === 'reply' ? tryDecode(() => readCensus(outcome.body)) : undefined;
      for (const [name, count] of theirs ?? []) total.set(name, (total.get(name) ?? 0) + count);
    }
    return total;
  }

  readonly handleCensus: RequestHandler = (body, request) => {
    const [bucket, kind, pattern] = [body.string(), readKind(body), body.latin1()];
    const names: string[] = [];
    while (body.remaining > 0) names.push(body.latin1());
    const out = new ByteWriter();
    for (const [name, count] of this.subscriptions.census({ bucket, kind, names, pattern }))
      out.latin1(name).varint(count);
    request.reply(out.view());
  };

  /** Links outlive membership, since their sequence numbers must not begin again. They are small. */
  private currentLinks(): readonly PeerLink[] {
    return this.deps.peers().map((peer) => {
      const link = this.links.get(peer) ?? new PeerLink(peer, this.deps);
      this.links.set(peer, link);
      return link;
    });
  }
}

function readCensus(source: ByteReader): Census {
  const census = new Map<string, number>();
  while (source.remaining > 0) census.set(source.latin1(), source.varint());
  return census;
}
