import type { UpdateOptions } from '../calls/call-options.ts';
import type { ClientCalls, KeyTarget } from '../calls/client-calls.ts';
import { ClientError } from '../client-error.ts';
import { readResult } from '../values/results.ts';
import { keptOptions } from './kept-options.ts';
import type { UpdateCalls } from './update-key.ts';

/** The write of an update: it replaces what the update has read. */
export function updateWriter(calls: ClientCalls, target: KeyTarget, options: UpdateOptions): UpdateCalls['write'] {
  return async (value, replaced, name) => {
    const method = value === undefined ? 'DELETE' : 'PUT';
    const kept = value === undefined ? options : keptOptions(options, replaced);
    const sent = { ...kept, context: replaced.context, ...name };
    const returnsValue = method === 'PUT';
    const response = await calls
      .write(method, { ...target, prefersFirstOwner: true }, sent, value, returnsValue)
      .catch((error: unknown) => {
        const keepsMeta = Object.keys(kept.meta ?? {}).some((one) => options.meta?.[one] === undefined);
        if (!keepsMeta || !(error instanceof ClientError) || error.code !== 'bad-header') throw error;
        const detail = `${error.problem.detail}. An update keeps the metadata of the values that it replaces, unless it has keep: false`;
        throw new ClientError({ ...error.problem, detail }, { cause: error });
      });
    return readResult(response, `${target.bucket}/${target.key}`);
  };
}
