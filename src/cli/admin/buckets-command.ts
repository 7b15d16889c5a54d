import type { Command } from 'commander';
import type { BucketsView } from '../../admin/api.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import type { BucketProperties } from '../../core/cluster/bucket-properties.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import type { BucketUsage } from '../../replication/coordinator/api.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { clientOf, remote, show, type UrlOptions } from '../remote-command.ts';
import { table } from '../terminal.ts';

export function addBuckets(program: Command, exitWith: ExitWith): void {
  remote(program, 'buckets', 'list the buckets, with their numbers of keys and bytes')
    .option('--json', "print the server's JSON response, with all its pages joined")
    .action(exitWith(buckets));
}

async function buckets({ url, json }: UrlOptions): Promise<number> {
  const all = await allBuckets(clientOf({ url }));
  await show(all, json, describe);
  return all.complete ? EXIT.ok : EXIT.error;
}

export async function allBuckets(client: QuorateClient): Promise<BucketsView> {
  const { next, ...first } = await client.buckets();
  if (next === undefined) return first;
  const pages: BucketsView[] = [first];
  for (let after: string | undefined = next; after !== undefined; after = pages.at(-1)?.next)
    pages.push(await client.buckets({ after }));
  const missingPartitions = Math.max(...pages.map((one) => one.missingPartitions ?? 0));
  return {
    ...first,
    others: pages.flatMap(({ others }) => others),
    complete: pages.at(-1)?.complete === true && missingPartitions === 0,
    usage: pages.flatMap(({ usage = [] }) => usage),
    missingPartitions,
  };
}

function describe({ buckets, others, deleting = [], complete, usage, missingPartitions = 0 }: BucketsView): string {
  const properties = new Map(buckets.map((one) => [one.bucket, one.properties]));
  const counts = new Map(usage?.map((one) => [one.bucket, one]));
  const rows = [...new Set([...properties.keys(), ...others, ...deleting])]
    .sort()
    .map((bucket) => [
      bucket,
      ...countCells(counts.get(bucket)),
      deleting.includes(bucket) ? '(being deleted)' : propertyCell(properties.get(bucket)),
    ]);
  const lines = [rows.length === 0 ? 'No buckets.\n' : table([HEADINGS, ...rows])];
  if (missingPartitions > 0) lines.push(`No owner could count ${missingPartitions} partitions: keys may be missing.\n`);
  else if (!complete) lines.push('There may be more buckets.\n');
  return lines.join('');
}

const HEADINGS = ['BUCKET', 'KEYS', 'SIZE', 'ACCURACY', 'PROPERTIES'];

const countCells = (usage: BucketUsage | undefined): readonly (string | number)[] =>
  usage === undefined ? ['-', '-', '-'] : [usage.keys, readableSize(usage.bytes), usage.accuracy];

const propertyCell = (properties: BucketProperties = {}): string =>
  Object.entries(properties)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ');
