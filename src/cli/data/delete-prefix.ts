import type { DeleteOptions, DeletePrefixOptions, ScanOptions } from '../../client/calls/call-options.ts';
import { PrefixDeletion } from '../../client/many-keys/prefix-deletion.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';
import { countOf, progressText, readableCount } from '../progress.ts';
import type { UrlOptions } from '../remote-command.ts';
import { confirmDeletion, forTerminal, LiveLines, ownCommand, print, say } from '../terminal.ts';
import { bulkClientOf } from './bulk-client.ts';
import { KeyErrors, reportDelay } from './key-errors.ts';

interface CommandOptions extends DeletePrefixOptions, UrlOptions {
  readonly yes?: true;
}

/**
 * Deletes all keys with the prefix, after showing their number and asking for confirmation. Returns the exit code.
 * Errors: ClientError `incomplete`, if keys cannot be counted; FatalError (2), if there is no terminal to ask.
 */
export async function deletePrefix(bucket: string, prefix: string, options: CommandOptions): Promise<number> {
  const { url, yes, r, w, pw, sloppy } = options;
  const client = await bulkClientOf(url, { batch: true });
  const calls = {
    scan: (range: ScanOptions) => client.scan(bucket, range),
    delete: (key: string, call: DeleteOptions) => client.delete(bucket, key, call),
  };
  const deletion = new PrefixDeletion(calls, prefix, { r, w, pw, sloppy });
  const total = await deletion.count();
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
  const errors = new KeyErrors();
  const deleted = await runWithProgress(deletion, total, errors);
  await print(`deleted ${keysWith(deleted, bucket, prefix)}\n`);
  return errors.count === 0 ? EXIT.ok : EXIT.error;
}

/** Errors: FatalError after many keys have failed. */
function runWithProgress(deletion: PrefixDeletion, total: number, errors: KeyErrors): Promise<number> {
  const status = new LiveLines({ isDelayed: true });
  const { isTerminal } = status;
  const beganMs = performance.now();
  const running = deletion.run({
    onProgress(done) {
      const perSecond = done / ((performance.now() - beganMs) / 1000);
      const progress = { done, total: Math.max(total, done), perSecond };
      status.show([`deleting: ${progressText(progress, isTerminal, readableCount)}`]);
    },
    onDelay: (key, error) => reportDelay(forTerminal(key, isTerminal), error),
    onFailure(key, error) {
      errors.report(forTerminal(key, isTerminal), error);
      errors.checkLimit();
    },
  });
  return running.finally(() => status.show([]));
}

const keysWith = (count: number, bucket: string, prefix: string): string =>
  `${countOf(count, 'key')} of ${bucket} that begin with ${JSON.stringify(prefix)}`;
