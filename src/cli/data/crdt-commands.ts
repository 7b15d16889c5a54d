/** CRDT commands: each combines its options in one operation, and prints the resulting value as JSON. */

import type { Command } from 'commander';
import type { KeepTtlOption, PutOptions, ReadOptions } from '../../client/calls/call-options.ts';
import { ClientError } from '../../client/client-error.ts';
import { CRDT_RULES } from '../../core/crdt/crdt-rules.ts';
import { isJsonObject, parseExact } from '../../core/text/exact-json.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { expecting, levelFrom, timeoutMs, ttl } from '../option-values.ts';
import { clientOf, remote, type UrlOptions } from '../remote-command.ts';
import { forTerminal, print, say } from '../terminal.ts';

interface CrdtOptions
  extends UrlOptions,
    KeepTtlOption,
    Pick<ReadOptions, 'r'>,
    Pick<PutOptions, 'w' | 'ttl' | 'expires' | 'idempotencyKey'> {
  readonly timeout?: number | undefined;
}

export function addCrdtCommands(program: Command, exitWith: ExitWith): void {
  const add = (type: CrdtType, description: string, options: (command: Command) => Command): void => {
    options(remote(program, type, description).arguments('<bucket> <key>'))
      .option('--r <level>', 'replicas that a read or a removal asks', levelFrom(1))
      .option('--w <level>', 'replicas that must acknowledge a change', levelFrom(1))
      .option('--ttl <duration>', 'with a change: the whole value expires after this time', ttl)
      .option('--expires <time>', 'instead of --ttl: never, or a time such as 2030-01-31T12:00:00Z')
      .option('--idempotency-key <name>', 'retries with this name are applied once')
      .option('--timeout <duration>', "the request's deadline", timeoutMs)
      .action(
        exitWith((bucket: string, key: string, options: CrdtOptions, command: Command) => {
          const { url, r, timeout, w, ttl, expires, idempotencyKey, keepTtl, ...operation } = options;
          const ofChange = { w, ttl, expires, idempotencyKey, ...(keepTtl && { keepTtl }) };
          if (('min' in operation || 'max' in operation) && !('increment' in operation))
            return command.error('--min and --max apply only to --increment');
          if (keepTtl && !('increment' in operation)) return command.error('--keep-ttl applies only to --increment');
          const isChange = Object.keys(operation).length > 0;
          if (isChange) return change(type, bucket, key, operation, { url, timeout, r, ...ofChange });
          if (Object.values(ofChange).every((value) => value === undefined))
            return read(type, bucket, key, { url, r, timeout });
          return command.error('--w, --ttl, --expires and --idempotency-key apply only to changes');
        }),
      );
  };
  add('counter', 'print a counter, or add to it', (command) =>
    command
      .option('--increment <count>', 'add this number, which may be negative', wholeNumber)
      .option('--min <count>', 'in a linearizable bucket: exit with 6 if the sum would be lower', wholeNumber)
      .option('--max <count>', 'likewise, if it would be higher', wholeNumber)
      .option('--keep-ttl', 'in a linearizable bucket: keep the expiry; --ttl applies only to a new counter'),
  );
  add('set', 'print a set of strings, or change it', (command) =>
    command.option('--add <members...>', 'add these elements').option('--remove <members...>', 'remove these elements'),
  );
  add('map', 'print a map, or change its fields', (command) =>
    command
      .option('--update <json>', 'such as {"name":"Ada","visits":{"increment":1},"tags":{"add":["x"]}}', jsonObject)
      .option('--remove <fields...>', 'remove these fields'),
  );
}

async function read(type: CrdtType, bucket: string, key: string, { url, r, timeout }: CrdtOptions): Promise<number> {
  const result = await clientOf({ url }).merged(type, bucket, key).get({ r, timeoutMs: timeout });
  if (result.kind === 'value') return show(result.text());
  say(`${bucket}/${key} does not exist`);
  return EXIT.notFound;
}

/** `operation`: the options that define the change. They have the names of its fields. */
async function change(
  type: CrdtType,
  bucket: string,
  key: string,
  operation: object,
  { url, timeout, r, ...options }: CrdtOptions,
): Promise<number> {
  const merged = clientOf({ url }).merged(type, bucket, key);
  try {
    const result = await merged.operate(
      operation,
      { ...options, writeR: r, timeoutMs: timeout },
      /* returnsValue */ true,
    );
    return show(result.kind === 'value' ? result.text() : CRDT_RULES[type].empty);
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'precondition-failed') throw error;
    say(`${error.message}. It is ${Number(error.problem.present?.value ?? 0)}`);
    return EXIT.unmet;
  }
}

async function show(json: string): Promise<number> {
  await print(`${forTerminal(json)}\n`);
  return EXIT.ok;
}

const wholeNumber = expecting('a whole number, at most 2^53-1 either way', (text) =>
  /^[+-]?\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : undefined,
);

const jsonObject = expecting('a JSON object', (text): object | undefined => {
  try {
    const value = parseExact(text);
    return isJsonObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
});
