import { createReadStream, fstatSync, openSync } from 'node:fs';
import type { Zone } from 'luxon';
import type { BatchOptions } from '../../client/calls/call-options.ts';
import { bucketPath } from '../../client/calls/object-path.ts';
import { ClientError } from '../../client/client-error.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { bulkClientOf } from '../data/bulk-client.ts';
import { ClusterClock } from '../data/cluster-clock.ts';
import { KeyCount } from '../data/key-count.ts';
import { type KeyToWrite, KeyWriter } from '../data/key-writer.ts';
import { EXIT } from '../exit-codes.ts';
import { countOf, progressText, rateText, readableCount } from '../progress.ts';
import type { UrlOptions } from '../remote-command.ts';
import { LiveLines, print } from '../terminal.ts';
import { decompressed } from './decompressed.ts';
import type { DumpedBucket } from './dump-line.ts';
import { withoutExpired } from './expired-values.ts';
import { FileDecoder } from './file-decoder.ts';
import { KeyReader } from './key-reader.ts';
import { TargetBucket } from './target-bucket.ts';
import { zoneNamed } from './written-time.ts';

export interface LoadOptions extends Pick<BatchOptions, 'r' | 'w'>, UrlOptions {
  readonly key?: string;
  readonly encoding?: string;
  readonly zone?: string;
  readonly ifAbsent?: true;
}

interface Source {
  readonly chunks: AsyncIterable<Buffer>;
  readonly bytes: number | undefined;
}

const CHUNK_BYTES = 1024 * 1024;

/**
 * Stores the keys from a file or stdin. Returns the exit code. After an interruption it can simply be repeated. Errors:
 * ClientError, if the node does not respond; FatalError, if the file cannot be read, too many lines fail, or the bucket does not suit the dump.
 */
export async function load(bucket: string, file: string | undefined, options: LoadOptions): Promise<number> {
  const { url, r, w, ifAbsent } = options;
  // Checked first, so that an error which affects all lines is reported once.
  bucketPath(bucket);
  const zone = options.zone === undefined ? undefined : zoneNamed(options.zone);
  const source = file === undefined ? { chunks: process.stdin, bytes: undefined } : open(file);
  const client = await bulkClientOf(url, { batch: true });
  const { n } = await client.cluster();
  const clock = await ClusterClock.of(url);
  const writer = await KeyWriter.of(client, bucket, { r, w, ifAbsent, clock });
  const status = new LiveLines({ isDelayed: true });
  try {
    const show = (text: string): void => status.show([`loading ${bucket}: ${text}`]);
    const target = new TargetBucket(client, bucket, n);
    await loadAll(source, target, writer, { ...options, zone, clock }, show, status.isTerminal);
  } finally {
    await writer.close();
    status.show([]);
  }
  await print(`${bucket}: ${summaryOf(writer, options)}\n`);
  return writer.errors.count === 0 ? EXIT.ok : EXIT.error;
}

function summaryOf({ written, leftAlone, expired, errors }: KeyWriter, { ifAbsent }: LoadOptions): string {
  const failed = errors.count - errors.unknown;
  const parts = [
    `${countOf(written, 'key')} loaded`,
    ifAbsent && `${readableCount(leftAlone)} left alone`,
    expired > 0 && `${readableCount(expired)} expired`,
    failed > 0 && `${countOf(failed, 'line')} failed`,
    errors.unknown > 0 && `${countOf(errors.unknown, 'line')} with an unknown outcome`,
  ];
  return parts.filter(Boolean).join(', ');
}

async function loadAll(
  { chunks, bytes }: Source,
  target: TargetBucket,
  writer: KeyWriter,
  options: Omit<LoadOptions, 'zone'> & { readonly zone: Zone | undefined; readonly clock: ClusterClock },
  show: (text: string) => void,
  withBar: boolean,
): Promise<void> {
  const { ifAbsent, clock } = options;
  const beganMs = performance.now();
  /** By key: if a key occurs on several lines, the last one wins. With `ifAbsent`, and for pieces and expired lines, by line. */
  const keys = new Map<string | KeyToWrite, KeyToWrite>();
  const take = (line: KeyToWrite | DumpedBucket): void => {
    target.note(line);
    if (!('key' in line)) return;
    const replaces = line.piece === undefined && !ifAbsent && withoutExpired(line, clock.nowMs()) !== undefined;
    if (replaces) keys.delete(line.key);
    keys.set(replaces ? line.key : line, line);
  };
  const writeTaken = async (): Promise<void> => {
    await target.prepare();
    await writer.write(keys.values());
    keys.clear();
  };
  const failed = (name: string, error: unknown): void => {
    writer.errors.report(name, error);
    writer.errors.checkLimit();
  };
  const reader = new KeyReader(options, take, failed, new KeyCount((await loadHashes()).hash64));
  const file = new FileDecoder((beginning) => reader.begin(beginning), options.encoding);
  const showProgress = (done: number): void => {
    const seconds = (performance.now() - beganMs) / 1000;
    const rate = rateText(writer.written + writer.leftAlone, seconds);
    const progress = { done, total: bytes ?? 0, perSecond: done / seconds };
    show(bytes === undefined ? rate : `${progressText(progress, withBar, readableSize)}, ${rate}`);
  };
  let done = 0;
  async function* counted(): AsyncGenerator<Buffer, void> {
    for await (const chunk of chunks) {
      done += chunk.length;
      yield chunk;
    }
  }
  try {
    for await (const chunk of decompressed(counted())) {
      await clock.refresh();
      await file.push(chunk);
      await writeTaken();
      showProgress(done);
    }
    await clock.refresh();
    await file.end();
  } catch (error) {
    if (error instanceof FatalError || error instanceof ClientError) throw error;
    writer.errors.report('the file', error);
  }
  await writeTaken();
  await writer.end();
  await target.finish();
}

function open(file: string): Source {
  try {
    const fd = openSync(file, 'r');
    const facts = fstatSync(fd);
    if (facts.isDirectory()) throw new Error('it is a folder');
    const chunks = createReadStream(file, { fd, highWaterMark: CHUNK_BYTES });
    return { chunks, bytes: facts.isFile() ? facts.size : undefined };
  } catch (cause) {
    throw new FatalError(`cannot read ${file}: ${messageOf(cause)}`, EXIT.error, { cause });
  }
}
