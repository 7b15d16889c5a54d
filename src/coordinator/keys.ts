import { consistencyOf } from '../core/cluster/bucket-properties.ts';
import type {
  GetRequest,
  GetResult,
  KeyApi,
  ListKeysRequest,
  ListKeysResult,
  UnconfiguredBuckets,
  WriteRequest,
  WriteResult,
} from './api.ts';
import { readEventual } from './eventual/eventual-reads.ts';
import { type EventualDeps, writeEventual } from './eventual/eventual-writes.ts';
import { writeViaFirstOwner } from './legacy/first-owner-write.ts';
import { type LinearizableDeps, readLinearizable, writeLinearizable } from './linearizable/requests.ts';
import { type ListingDeps, listKeys, unconfiguredBuckets } from './listing.ts';

/** Serves keys to this node's clients, whichever nodes own them. A bucket's `conflict` selects the protocol. */
export class Keys implements KeyApi {
  constructor(
    private readonly eventual: EventualDeps,
    private readonly linearizable: LinearizableDeps,
    private readonly listing: ListingDeps,
  ) {}

  get(request: GetRequest): Promise<GetResult> {
    return this.isLinearizable(request.bucket)
      ? readLinearizable(this.linearizable, request)
      : readEventual(this.eventual, request);
  }

  /** `batchSize`: how many writes share messages with it, itself included. 0 if it is in no batch. */
  write(request: WriteRequest, batchSize = 0): Promise<WriteResult> {
    if (this.isLinearizable(request.bucket)) return writeLinearizable(this.linearizable, request, batchSize);
    return (this.eventual.isUpgraded() ? writeEventual : writeViaFirstOwner)(this.eventual, request, batchSize);
  }

  /** Each write has its own outcome, but all of them share messages between nodes, flushes and acknowledgements. */
  writeAll(requests: readonly WriteRequest[]): readonly Promise<WriteResult>[] {
    const results = requests.map((request) => this.write(request, requests.length));
    this.eventual.batched.store.sendAll();
    this.eventual.batched.write.sendAll();
    this.linearizable.batched.linearizableWrite.sendAll();
    return results;
  }

  list(request: ListKeysRequest): Promise<ListKeysResult> {
    return listKeys(this.listing, this, request);
  }

  unconfiguredBuckets(timeoutMs: number): Promise<UnconfiguredBuckets> {
    return unconfiguredBuckets(this.listing, timeoutMs);
  }

  /** Also true for a converting bucket. */
  private isLinearizable(bucket: string): boolean {
    const view = this.eventual.currentView();
    return view !== undefined && consistencyOf(view.state, bucket) !== 'eventual';
  }
}
