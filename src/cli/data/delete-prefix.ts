import type { BatchOptions, ScanOptions } from '../../client/call-options.ts';
import { checkComplete } from '../../client/many-keys/listing.ts';
import { FatalError } from '../../contracts/errors.ts';
import { isByZone } from '../../core/quorum/quorum-spec.ts';
import { EXIT } from '../exit-codes.ts';
import { countOf, progressText, readableCount } from '../progress.ts';
import type { UrlOptions } from '../remote-command.ts';
import { confirmDeletion, forTerminal, LiveLines, ownCommand, print, say } from '../terminal.ts';
import { bulkClientOf } from './bulk-client.ts';
import { BULK_TIMEOUT_MS, KeyWriter } from './key-writer.ts';

export interface DeletePrefixOptions extends Pick<BatchOptions, 'r' | 'w' | 'pw' | 'sloppy'>, UrlOptions {
  readonly yes?: true;
}

/**
 * Deletes all keys with the prefix, after showing their number and asking for confirmation. Returns the exit code.
 * Errors: ClientError `incomplete`, if keys cannot be counted; FatalError (2), if there is no terminal to ask.
 */
export async function deletePrefix(bucket: string, prefix: string, options: DeletePrefixOptions): Promise<number> {
  const { url, yes, r, w, pw, sloppy } = options;
  const client = await bulkClientOf(url, { batch: true });
  // An owner that has just come back may not have all keys yet. Listings accept no level by zone.
  const wanted: ScanOptions = { prefix, r: r === undefined || isByZone(r) ? 'quorum' : r, timeoutMs: BULK_TIMEOUT_MS };
  let total = 0;
  for await (const page of client.scan(bucket, wanted)) {
    checkComplete(page);
    total += page.keys.length;
  }
  const which = prefix === '' ? `all ${readableCount(total)} keys of ${bucket}` : keysWith(total, bucket, prefix);
  if (total === 0) {
    say(`nothing to delete: ${which}`);
    return EXIT.ok;
  }
  // An empty prefix is more likely an empty variable.
  if (prefix === '' && (yes || !process.stdin.isTTY)) {
    const instead = `\`${ownCommand()} bucket ${bucket} --delete --yes\` deletes the bucket with its properties`;
    throw new FatalError(`${yes ? '--yes needs a prefix: ' : ''}this would delete ${which}. ${instead}`, EXIT.usage);
  }
  if (!yes && !(await confirmDeletion(which))) return EXIT.error;
  const writer = await KeyWriter.of(client, bucket, { r, w, pw, sloppy });
  const status = new LiveLines({ isDelayed: true });
  const { isTerminal } = status;
  const beganMs = performance.now();
  try {
    for await (const page of client.scan(bucket, wanted)) {
      checkComplete(page);
      await writer.write(page.keys.map((key) => ({ name: forTerminal(key, isTerminal), key, bytes: 0, versions: [] })));
      const perSecond = writer.written / ((performance.now() - beganMs) / 1000);
      const progress = { done: writer.written, total: Math.max(total, writer.written), perSecond };
      status.show([`deleting: ${progressText(progress, isTerminal, readableCount)}`]);
    }
    await writer.end();
  } finally {
    status.show([]);
  }
  await print(`deleted ${keysWith(writer.written, bucket, prefix)}\n`);
  return writer.errors === 0 ? EXIT.ok : EXIT.error;
}

const keysWith = (count: number, bucket: string, prefix: string): string =>
  `${countOf(count, 'key')} of ${bucket} that begin with ${JSON.stringify(prefix)}`;
