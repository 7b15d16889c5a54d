import { isUtf8 } from 'node:buffer';
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import type { TransactionOptions } from '../../client/calls/call-options.ts';
import { ClientError } from '../../client/client-error.ts';
import { type EncodedTransaction, sendTransaction } from '../../client/many-keys/send-transaction.ts';
import { QuorateClient } from '../../client/quorate-client.ts';
import { fieldsOf } from '../../client/requests/response.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';
import type { UrlOptions } from '../remote-command.ts';
import { print, say } from '../terminal.ts';

export interface TransactOptions extends UrlOptions {
  readonly idempotencyKey?: string;
  readonly timeout?: number;
}

/** The refusals that depend on the values of the keys. */
const UNMET = ['precondition-failed', 'patch-failed'];

/** Sends the items as they are written, and prints the response. Returns the exit code. Errors: ClientError, FatalError. */
export async function transact(file: string | undefined, options: TransactOptions): Promise<number> {
  const { url, idempotencyKey, timeout: timeoutMs } = options;
  const transaction = transactionIn(await textOf(file), file ?? 'stdin');
  const client = new TextClient(url.urls, { token: url.token, ca: url.ca });
  try {
    await print(await client.send(transaction, { idempotencyKey, timeoutMs }));
    await print('\n');
    return EXIT.ok;
  } catch (error) {
    if (!(error instanceof ClientError && UNMET.includes(error.code) && error.outcome !== 'unknown')) throw error;
    say(error.message);
    return EXIT.unmet;
  }
}

class TextClient extends QuorateClient {
  async send(transaction: EncodedTransaction, options: TransactionOptions): Promise<Uint8Array> {
    return (await sendTransaction(this.calls, transaction, options)).body;
  }
}

async function textOf(file: string | undefined): Promise<string> {
  const bytes = await (file === undefined ? buffer(process.stdin) : readFile(file)).catch((cause: unknown) => {
    throw new FatalError(`cannot read ${file ?? 'stdin'}: ${messageOf(cause)}`, EXIT.usage, { cause });
  });
  if (!isUtf8(bytes)) throw new FatalError(`${file ?? 'stdin'}: expected JSON in UTF-8`, EXIT.usage);
  return new TextDecoder().decode(bytes);
}

/** The node checks the items. Errors: FatalError (2). */
function transactionIn(text: string, source: string): EncodedTransaction {
  const expected = `${source}: expected a JSON list of items, or {"items":[...]}`;
  let document: unknown;
  try {
    document = JSON.parse(text);
  } catch (cause) {
    throw new FatalError(`${expected}: ${messageOf(cause)}`, EXIT.usage, { cause });
  }
  const listed = Array.isArray(document) ? document : fieldsOf(document).items;
  if (!Array.isArray(listed)) throw new FatalError(expected, EXIT.usage);
  return {
    items: listed.map(fieldsOf).map(({ op, bucket, key }) => ({ op, bucket: String(bucket), key: String(key) })),
    headers: { 'content-type': 'application/json' },
    body: Buffer.from(listed === document ? `{"items":${text}}` : text),
  };
}
