import type { ClientAddress } from '../../core/cluster/cluster-state.ts';
import { httpUrl } from '../../core/text/http-url.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { badArgument, type ClientError } from '../client-error.ts';
import { FailedNodes, type ReadyCheck } from './failed-nodes.ts';
import type { GivenZones } from './zones.ts';

export interface NodeOrder {
  /** The nodes to try in order; never empty. Without `use` the request does not concern data. */
  urlsFor(use?: KeyUse): readonly string[];
  /**
   * Those of `urls` that may take the place of the first one, including itself: they have not failed, and with
   * `local_quorum` they are in its zone. Empty while that is not known.
   */
  peersAmong(urls: readonly string[], use: KeyUse): readonly string[];
  /** Call it if the node has handled a request, whatever the result. */
  served(url: string, facts?: NodeFacts): void;
  /** Call it if the node was unreachable, did not respond, rejected what others may accept, or is about to stop. */
  failed(url: string): void;
  /** Whether the node has failed, and is not known to be back. */
  hasFailed(url: string): boolean;
}

export interface NodeFacts {
  readonly node?: string | undefined;
  /** The epoch of its cluster state. */
  readonly epoch?: number | undefined;
}

export interface KeyUse {
  readonly bucket: string;
  readonly key?: string | undefined;
  /** The only partition that a listing reads. */
  readonly partition?: number | undefined;
  /** All clients should ask the same owner. Otherwise they take the owners in turn. */
  readonly prefersFirstOwner?: boolean | undefined;
  /** The request itself asks for `local_quorum`. */
  readonly isLocal?: boolean | undefined;
}

/** The nodes in the given order for every request. One that fails comes last until it is ready again. */
export class FixedOrder implements NodeOrder {
  private readonly urls: readonly string[];
  private readonly failures: FailedNodes;

  /** Without `zones`, no node has peers. */
  constructor(
    urls: readonly string[],
    isReady: ReadyCheck,
    clock?: Clock,
    private readonly zones?: GivenZones,
  ) {
    this.urls = nodeUrls(urls);
    this.failures = new FailedNodes(isReady, clock);
  }

  urlsFor(_use?: KeyUse): readonly string[] {
    return this.failures.last(this.urls);
  }

  peersAmong(urls: readonly string[], { isLocal }: KeyUse): readonly string[] {
    const serving = this.failures.without(urls);
    return (serving.length > 1 ? this.zones?.peersAmong(serving, isLocal) : undefined) ?? [];
  }

  served(url: string, facts?: NodeFacts): void {
    this.zones?.seen(facts?.epoch);
    this.failures.remove(url);
  }

  failed(url: string): void {
    this.failures.add(url);
  }

  hasFailed(url: string): boolean {
    return this.failures.has(url);
  }
}

export type Scheme = 'http' | 'https';

/** Normalizes each URL to `http://host:port`. Errors: `bad-parameter` for anything else, or an empty list. */
export function nodeUrls(urls: readonly string[], scheme: Scheme = 'http'): readonly string[] {
  if (!Array.isArray(urls)) throw badUrl(`expected a list of URLs, not ${typeof urls}`);
  if (urls.length === 0) throw badUrl('no URL was given');
  return urls.map((url) => nodeUrl(url, scheme));
}

export function memberUrl({ host, http }: ClientAddress, scheme: Scheme = 'http'): string {
  return nodeUrl(httpUrl(host, http, scheme), scheme);
}

const badUrl = (detail: string): ClientError => badArgument('bad-parameter', 'Bad URL', detail);

function nodeUrl(text: string, scheme: Scheme): string {
  const full = /^https?:\/\//.test(text) ? text : `${scheme}://${text}`;
  const url = URL.canParse(full) ? new URL(full) : undefined;
  if (url === undefined || url.pathname !== '/' || url.search !== '' || url.hash !== '') {
    throw badUrl(`expected http://host:port, not ${text}`);
  }
  return url.origin;
}
