import { buffer } from 'node:stream/consumers';
import { type Command, Option } from 'commander';
import type { KeyPlacement, RingView } from '../../admin/api.ts';
import type { PutOptions, ReadOptions, TouchOptions } from '../../client/calls/call-options.ts';
import { ClientError } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import type { ReadResult, WriteResult } from '../../client/values/results.ts';
import { stringifyExact } from '../../core/text/exact-json.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { AT_HELP, readTimeOptions } from '../follow/time-option.ts';
import type { LoadOptions } from '../load/load-command.ts';
import { count, encoding, levelFrom, metaEntry, onlyOne, timeoutMs, trueOrFalse, ttl } from '../option-values.ts';
import { clientOf, remote, show, type UrlOptions } from '../remote-command.ts';
import { print, say, table } from '../terminal.ts';
import { deletePrefix } from './delete-prefix.ts';
import { type DumpOptions, dump } from './dump-command.ts';
import { changes, type ListCommandOptions, list, versionDocument } from './list-command.ts';
import { transact } from './transact-command.ts';

interface KeyOptions extends UrlOptions {
  readonly showContext?: true;
  readonly timeout?: number;
}

export function addClusterCommands(program: Command, exitWith: ExitWith): void {
  remote(program, 'ring', 'show the owners of every partition, or of one key')
    .option('--bucket <bucket>', 'with --key: the bucket of the key')
    .option('--key <key>', 'with --bucket: the key')
    .option('--json', "print the server's JSON response")
    .action(
      exitWith(async (options: UrlOptions & { readonly bucket?: string; readonly key?: string }, command: Command) => {
        const { json, bucket, key } = options;
        const client = clientOf(options);
        if (bucket === undefined && key === undefined) return show(await client.ring(), json, describeRing);
        if (bucket === undefined || key === undefined) return command.error('--bucket and --key must be used together');
        return show(await client.placement(bucket, key), json, describePlacement);
      }),
    );
}

export function addDataCommands(program: Command, exitWith: ExitWith): void {
  withOutput(remote(program, 'get', 'print a value unchanged; siblings as JSON, with exit code 4'))
    .arguments('<bucket> <key>')
    .option('--r <level>', 'replicas that must respond', levelFrom(1))
    .option('--pr <level>', 'how many of them must be owners', levelFrom(0))
    .option('--sloppy <boolean>', 'whether fallbacks may replace unreachable owners', trueOrFalse)
    .option('--timeout <duration>', "the request's deadline", timeoutMs)
    .option('--dot <dot>', 'print only this sibling')
    .action(exitWith(get));
  withWrite(remote(program, 'put', 'write a value, by default from stdin'))
    .arguments('<bucket> <key> [value]')
    .option('--content-type <type>', 'stored and returned with the value')
    .option('--meta <name=value>', 'user metadata; repeatable', metaEntry)
    .option('--ttl <duration>', 'the value expires after this time, such as 30m or 7d', ttl)
    .option('--expires <time>', 'instead of --ttl: never, or a time such as 2030-01-31T12:00:00Z')
    .option('--if-absent', 'exit with 6 if the key has a value (linearizable buckets)')
    .action(
      exitWith(async (bucket: string, key: string, value: string | undefined, options: PutOptions & KeyOptions) => {
        const bytes = value ?? (await buffer(process.stdin));
        return write(options, (client, call) => client.put(bucket, key, bytes, call));
      }),
    );
  withQuorum(remote(program, 'touch', 'change when a value expires; exit with 3 if there is none'))
    .arguments('<bucket> <key>')
    .option('--ttl <duration>', "the value expires this long from now; default: the bucket's ttl", ttl)
    .option('--expires <time>', 'instead of --ttl: never, or a time such as 2030-01-31T12:00:00Z')
    .option('--json', 'print the quorum and any new ETag as JSON')
    .action(exitWith(touch));
  withWrite(remote(program, 'delete', 'delete a key, or all keys with a prefix'))
    .arguments('<bucket> [key]')
    .option(
      '--prefix <prefix>',
      'instead of KEY: count the keys with this prefix, ask for confirmation, and delete them',
      onlyOne,
    )
    .option('--yes', 'with --prefix: do not ask for confirmation')
    .action(
      exitWith((bucket: string, key: string | undefined, options: DeleteOptions, command: Command) => {
        const { prefix, yes, ...call } = options;
        if ((key === undefined) === (prefix === undefined)) return command.error('expected either KEY or --prefix');
        if (key !== undefined) return write(call, (client, requested) => client.delete(bucket, key, requested));
        const ofOneKey = ['context', 'ifMatch', 'idempotencyKey', 'timeout', 'showContext', 'json'] as const;
        const given = ofOneKey.find((name) => call[name] !== undefined);
        const flag = command.options.find((option) => option.attributeName() === given)?.long;
        if (flag !== undefined) return command.error(`${flag} works for one key, not for a prefix`);
        return deletePrefix(bucket, prefix ?? '', options);
      }),
    );
  remote(program, 'transact', 'apply all items or none, and print their results; exit with 6 if a condition fails')
    .argument('[file]', 'a JSON list of items, as for POST /v1/transaction; stdin by default')
    .option('--idempotency-key <name>', 'retries with this name are applied once')
    .option('--timeout <duration>', "the request's deadline", timeoutMs)
    .action(exitWith(transact));
  remote(program, 'list', 'print the sorted keys of a bucket, one per line')
    .argument('<bucket>')
    .option('--prefix <prefix>', 'only keys with this prefix', onlyOne)
    .option('--start <key>', 'only keys from this one on')
    .option('--end <key>', 'only keys below this one')
    .option('--reverse', 'print the highest key first')
    .option('--limit <count>', 'print at most this many keys', count)
    .option('--values', 'print one JSON document per line: the key, its context and its siblings')
    .option('--r <level>', 'owners of each partition that must respond; otherwise exit with 5', levelFrom(1))
    .option('--timeout <duration>', 'the deadline for every 1,000 keys', timeoutMs)
    .action(exitWith((bucket: string, options: ListCommandOptions) => list(bucket, options)));
  remote(program, 'dump', 'export a bucket for `load`, one key per line; exit with 5 if keys may be missing', {
    unless: 'from',
  })
    .argument('<bucket>')
    .option('--prefix <prefix>', 'only keys with this prefix', onlyOne)
    .addOption(
      new Option('--from <folder>', 'read a backup of the whole cluster, which need not run').conflicts([
        'url',
        'node',
        'config',
      ]),
    )
    .option('--at <time>', AT_HELP)
    .hook('preAction', readTimeOptions)
    .option('--csv', 'export a table for spreadsheets, with the fields of JSON objects as columns')
    .option('--output <file>', 'create or replace this file once the dump is complete')
    .action(exitWith((bucket: string, options: DumpOptions) => dump(bucket, options)));
  remote(program, 'changes', 'print the changes of a bucket, one JSON document per line, until Ctrl-C')
    .argument('<bucket>')
    .option('--prefix <prefix>', 'only keys with this prefix', onlyOne)
    .option('--since <place>', 'now, beginning (all existing keys first), or a cursor printed earlier', 'now')
    .option('--keys-only', 'omit the values')
    .action(exitWith(changes));
  remote(program, 'load', 'import the output of `dump`, a table (CSV) or a list of JSON objects')
    .argument('<bucket>')
    .argument('[file]', 'plain or gzip; stdin by default')
    .option('--key <name>', 'the column of a table, or the field of the objects, that contains the keys')
    .option('--encoding <name>', 'such as windows-1252; UTF-8 and UTF-16 are detected', encoding)
    .addOption(
      new Option(
        '--zone <name>',
        'the time zone of `expires` where it has none, such as UTC or Europe/Paris',
      ).conflicts('key'),
    )
    .option('--if-absent', 'store only the keys that have no value')
    .option('--r <level>', 'replace only the versions found on this many replicas; default: a majority', levelFrom(1))
    .option('--w <level>', 'replicas that must acknowledge each write', levelFrom(1))
    .action(
      exitWith(async (bucket: string, file: string | undefined, options: LoadOptions) =>
        (await import('../load/load-command.ts')).load(bucket, file, options),
      ),
    );
}

interface DeleteOptions extends PutOptions, KeyOptions, Pick<ReadOptions, 'r'> {
  readonly prefix?: string;
  readonly yes?: true;
}

function withWrite(command: Command): Command {
  return withQuorum(withOutput(command))
    .option(
      '--r <level>',
      "without --context: replace only the versions found on this many replicas; default: a majority, or for one key the bucket's writeR",
      levelFrom(1),
    )
    .option('--context <token>', 'replace only the versions that this context covers')
    .option('--idempotency-key <name>', 'retries with this name are applied once');
}

function withQuorum(command: Command): Command {
  return command
    .option('--w <level>', 'replicas that must acknowledge', levelFrom(1))
    .option('--pw <level>', 'how many of them must be owners', levelFrom(0))
    .option('--sloppy <boolean>', 'whether fallbacks may replace unreachable owners', trueOrFalse)
    .option('--timeout <duration>', "the request's deadline", timeoutMs)
    .option('--if-match <etag>', 'exit with 6 unless the value has this ETag (linearizable buckets)');
}

function withOutput(command: Command): Command {
  return command
    .option('--show-context', 'print the causal context on stderr')
    .option('--json', 'print the context, quorum and any value as JSON');
}

async function get(bucket: string, key: string, options: ReadOptions & KeyOptions): Promise<number> {
  const { url, json, showContext, timeout, ...call } = options;
  const result = await clientOf({ url }).get(bucket, key, { ...call, timeoutMs: timeout });
  if (showContext) say(`context: ${result.context}`);
  if (json || result.kind === 'siblings') await print(`${stringifyExact(readDocument(result))}\n`);
  else if (result.kind === 'value') await print(result.value);
  else say(`${bucket}/${key} does not exist`);
  return { value: EXIT.ok, siblings: EXIT.siblings, missing: EXIT.notFound }[result.kind];
}

async function touch(bucket: string, key: string, options: TouchOptions & KeyOptions): Promise<number> {
  const code = await write(options, (client, call) => client.touch(bucket, key, call));
  if (code === EXIT.notFound) say(`${bucket}/${key} does not exist`);
  return code;
}

/** `send` returns undefined if the key does not exist. */
async function write(
  { url, json, showContext, timeout, r, ...call }: PutOptions & KeyOptions & Pick<ReadOptions, 'r'>,
  send: (client: QuorateClient, call: PutOptions) => Promise<WriteResult | undefined>,
): Promise<number> {
  try {
    const result = await send(clientOf({ url }), { ...call, ...(r && { writeR: r }), timeoutMs: timeout });
    if (result === undefined) return EXIT.notFound;
    const { facts, ...written } = result;
    if (showContext) say(`context: ${written.context}`);
    if (json) await print(`${JSON.stringify({ ...written, ...facts })}\n`);
    return EXIT.ok;
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'precondition-failed') throw error;
    say(error.message);
    return EXIT.unmet;
  }
}

function readDocument({ facts, ...result }: ReadResult): object {
  if (result.kind === 'missing') return { ...result, ...facts };
  if (result.kind === 'value') return { ...versionDocument(result), ...facts };
  return { ...result, siblings: result.siblings.map((sibling) => versionDocument(sibling)), ...facts };
}

function describeRing({ epoch, partitions }: RingView): string {
  const rows = partitions.map(({ partition, owners, next }) => {
    return [partition, owners.join(' '), next === null ? '' : `-> ${next.join(' ')}`];
  });
  return `epoch ${epoch}\n${table([['PARTITION', 'OWNERS', ''], ...rows])}`;
}

function describePlacement({ epoch, partition, owners, preferenceList }: KeyPlacement): string {
  return table([
    ['epoch', epoch],
    ['partition', partition],
    ['owners', owners.join(' ')],
    ['preference list', preferenceList.join(' ')],
  ]);
}
