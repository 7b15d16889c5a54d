import type { NodesView } from '../../admin/node-states.ts';
import { readableSize } from '../../core/text/readable-size.ts';

/** One warning for each partition that any of its owners has reported, the largest first. */
export function largePartitionLines(states: NodesView['nodes']): readonly string[] {
  return states
    .flatMap((state) => ('largePartition' in state && state.largePartition) || [])
    .sort((a, b) => b.bytes - a.bytes)
    .filter((one, index, all) => all.findIndex(({ partition }) => partition === one.partition) === index)
    .flatMap(({ partition, owners, bytes, typicalBytes, bucket }) => [
      `warning: partition ${partition} on ${owners.join(', ')} has ${readableSize(bytes)}, ` +
        `a typical one ${readableSize(typicalBytes)}`,
      `  More nodes do not spread one partition key. Find it with GET /v1/kv/${bucket}?partition=${partition}, ` +
        'and split it, for example by month',
    ]);
}
