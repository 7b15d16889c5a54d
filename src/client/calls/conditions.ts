/**
 * The conditions of writes. A linearizable bucket has no causal contexts, so there the client derives a result's
 * `context` from its ETag, and sends it back as a precondition. In every bucket, a write with the context of a read
 * then replaces no value that this read did not see.
 */
import { createHash } from 'node:crypto';
import { badOption } from '../client-error.ts';

interface Conditions {
  readonly context?: string | undefined;
  readonly ifMatch?: string | undefined;
  readonly ifAbsent?: boolean | undefined;
}

/** No causal context begins like this, since those are base64url. */
const PREFIX = 'etag:';
const ABSENT = `${PREFIX}none`;

/** A result's `context`, from what the node has sent. It has no quotes, so that it can be pasted into a shell. */
export function contextOf(causal: unknown, etag: unknown): string {
  if (typeof causal === 'string' && causal !== '') return causal;
  if (typeof etag === 'string') return `${PREFIX}${etag.replaceAll('"', '~')}`;
  return ABSENT;
}

/** Ends the context of a value that was read. `path`: its bucket and key. */
const keyTag = (path: string): string => `@${createHash('sha256').update(path).digest('hex').slice(0, 8)}`;
const KEY_TAG = /@[0-9a-f]{8}$/;

/** The `context` of a result with a value, which {@link optionsFor} can tell from those of other keys. */
export const valueContext = (context: string, path: string): string =>
  isOfLinearizable(context) ? context + keyTag(path) : context;

/**
 * The options of a put to `path`. A program passes the whole result of another key to copy its content type and
 * metadata, and that result's context says nothing about this key. A context that the program has chosen always stays.
 */
export function optionsFor<Options extends Conditions>(path: string, options: Options): Options {
  const { context } = options;
  if (typeof context !== 'string' || !('contentType' in options && 'facts' in options && 'etag' in options))
    return options;
  const isOfResult = context.startsWith(`${contextOf(undefined, options.etag)}@`);
  return isOfResult && !context.endsWith(keyTag(path)) ? { ...options, context: undefined } : options;
}

export const isOfLinearizable = (context: unknown): boolean =>
  typeof context === 'string' && context.startsWith(PREFIX);

/** Whether the context is sent as `If-Match` with one ETag. Once that condition has failed, it never holds again. */
export const isOfOneVersion = (context: string): boolean => isOfLinearizable(context) && context !== ABSENT;

export const isConditional = ({ context, ifMatch, ifAbsent }: Conditions): boolean =>
  ifMatch !== undefined || ifAbsent === true || isOfLinearizable(context);

interface SentConditions extends Omit<Conditions, 'ifAbsent'> {
  readonly ifNoneMatch?: string | undefined;
}

/** The conditions as a node takes them. Errors: `bad-parameter` if they contradict the context. */
export function sentConditions({ context, ifMatch, ifAbsent }: Conditions): SentConditions {
  if (!context || !isOfLinearizable(context))
    return { context: context || undefined, ifMatch, ifNoneMatch: ifAbsent === true ? '*' : undefined };
  if (context === ABSENT) {
    if (ifMatch !== undefined) throw badOption('ifMatch: expected none beside the context of a missing key');
    return { ifNoneMatch: '*' };
  }
  const etag = context.slice(PREFIX.length).replace(KEY_TAG, '').replaceAll('~', '"');
  if (ifAbsent === true) throw badOption('ifAbsent: expected none beside the context of a value');
  if (ifMatch !== undefined && ifMatch !== '*' && ifMatch !== etag)
    throw badOption(`ifMatch: expected ${etag}, to which the context belongs, not ${ifMatch}`);
  return { ifMatch: etag };
}
