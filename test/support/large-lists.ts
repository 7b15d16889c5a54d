/** Paged lists in an {@link InProcessCluster}. */

import { objectKey, partition } from '../../src/core/ids.ts';
import { isPageKey, ownerKeyOf } from '../../src/core/pages/page-keys.ts';
import { decodeReplies } from '../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../src/server/redis/protocol/reply.ts';
import type { InProcessCluster } from './in-process-cluster.ts';
import { type RedisCommand, redisUpdate } from './redis-updates.ts';
import { get, put } from './requests.ts';

/** A page has room for four. */
export const itemAt = (index: number): string => `${index} `.padEnd(2000, '.');

export const itemsUpTo = (length: number): readonly string[] => Array.from({ length }, (_, index) => itemAt(index));

export class LargeList {
  constructor(
    private readonly cluster: InProcessCluster,
    readonly key = 'queue',
    readonly bucket = 'lists',
  ) {}

  async createBucket(): Promise<void> {
    const { cluster } = this;
    await cluster.settle(cluster.node('n1').api.putBucket(this.bucket, { conflict: 'refuse' }, 5000));
    await cluster.pass(100);
  }

  /** Returns the replies as RESP. */
  async send(node: string, ...commands: readonly RedisCommand[]): Promise<string> {
    const request = put(this.key, '', { bucket: this.bucket, change: redisUpdate(commands) });
    const { updated } = await this.cluster.settle(this.cluster.node(node).api.keys.write(request));
    return decodeReplies(updated?.reply ?? new Uint8Array(0))
      .map((reply) => encodeReply(reply, 2))
      .join('');
  }

  async items(node: string): Promise<readonly string[]> {
    const request = get(this.key, { bucket: this.bucket });
    const [found] = (await this.cluster.settle(this.cluster.node(node).api.keys.get(request))).siblings;
    return found === undefined ? [] : (JSON.parse(Buffer.from(found.value).toString()) as string[]);
  }

  /** The keys of the pages that the node stores. */
  pagesAt(node: string) {
    const partitions = this.cluster.node(node).membership.view?.state.ownership ?? [];
    return partitions
      .flatMap((_, index) => this.cluster.store(node).scan(partition(index), undefined, Number.POSITIVE_INFINITY))
      .map(({ key }) => key)
      .filter((key) => isPageKey(key) && ownerKeyOf(key) === objectKey(this.bucket, this.key));
  }
}
