import type { GetResult, QuorumReport, SiblingView, WriteResult } from '../coordinator/api.ts';
import { StoreError } from '../errors.ts';
import { type Fault, type FlatHeaders, PROBLEM_TYPE, problemText, sendBytes, sendEmpty, sendJson } from './answer.ts';
import type { Edge } from './edge.ts';
import type { Exchange } from './exchange.ts';
import {
  DEFAULT_CONTENT_TYPE,
  etagOf,
  httpDate,
  JSON_TYPE,
  listsEtag,
  preferredType,
  type Representation,
  siblingsJson,
  siblingsMultipart,
} from './representations.ts';

const MULTIPART_TYPE = 'multipart/mixed';
const SIBLING_TYPES = [JSON_TYPE, MULTIPART_TYPE];
/** How long after its write a value counts as new: see {@link addValidators}. */
const NEW_MS = 2000;

/**
 * Responds to a read: 200 with the value or the explanation, 300 with the siblings, 304, or 404 with what the read had seen.
 *
 * Errors: `not-acceptable` (300 only), `overloaded` (unread responses take too much memory), `unauthorized` and `forbidden`.
 */
export function answerRead(edge: Edge, exchange: Exchange, result: GetResult): void {
  edge.requireRight(exchange);
  const headers = edge.newHeaders();
  const { siblings, quorum } = result;
  const { accept, ifNoneMatch } = exchange.headers;
  addFacts(headers, result.context, `r=${reportedQuorum(quorum)}; hedged=${quorum.hedged}`, quorum);
  if (siblings.length === 0) return sendNotFound(exchange, headers, result);
  if (result.explanation !== undefined) return sendJson(exchange, headers, result.explanation);
  const form = siblings.length > 1 ? preferredForm(accept) : 'value';
  if (form === undefined) {
    throw new StoreError('not-acceptable', `expected ${SIBLING_TYPES.join(' or ')}`, { field: 'Accept' });
  }
  const etag = addValidators(edge, headers, siblings, form);
  if (ifNoneMatch !== undefined && listsEtag(ifNoneMatch, etag)) return sendEmpty(exchange, 304, headers);
  if (exchange.method !== 'HEAD') {
    let bytes = 0;
    for (const { value } of siblings) bytes += value.length;
    edge.budget.take(exchange, bytes);
  }
  sendSiblings(exchange, headers, siblings, form);
}

/**
 * Responds to a write: 204, or 201 for a new key, or the explanation, or the value as a GET would return it. The write was applied: nothing here may
 * fail. If its sender has lost its right meanwhile, it does not see other values.
 */
export function answerWrite(edge: Edge, exchange: Exchange, result: WriteResult, location: string | undefined): void {
  const headers = edge.newHeaders();
  const { quorum } = result;
  const isShown = result.siblings !== undefined && edge.guard?.refusal(exchange) === undefined;
  const siblings = (isShown && result.siblings) || [];
  addFacts(headers, result.context, `w=${reportedQuorum(quorum)}; durable=${result.durable}`, quorum);
  if (location !== undefined) headers.push('Location', location);
  if (result.written !== undefined && siblings.length === 0) headers.push(...fencingHeaders(edge, result.written));
  if (result.explanation !== undefined) {
    sendJson(exchange, headers, result.explanation);
  } else if (siblings.length > 0) {
    const form = siblings.length > 1 ? (preferredForm(exchange.headers.accept) ?? 'json') : 'value';
    addValidators(edge, headers, siblings, form);
    sendSiblings(exchange, headers, siblings, form);
  } else if (location !== undefined) {
    headers.push('Content-Length', '0');
    sendEmpty(exchange, 201, headers);
  } else {
    sendEmpty(exchange, 204, headers);
  }
}

/** The names of a value in a linearizable bucket. */
export function fencingHeaders(edge: Edge, value: SiblingView): FlatHeaders {
  return ['ETag', etagOf(edge.creation, [value], 'value'), 'Quorate-Fence', String(value.fencingToken)];
}

function preferredForm(accept: string | undefined): Representation | undefined {
  const type = preferredType(accept, SIBLING_TYPES);
  if (type === undefined) return undefined;
  return type === MULTIPART_TYPE ? 'multipart' : 'json';
}

function reportedQuorum({ owners, fallbacks, required }: QuorumReport): string {
  return `${owners + fallbacks}/${required}; owners=${owners}; fallbacks=${fallbacks}`;
}

function addFacts(headers: FlatHeaders, context: string, report: string, quorum: QuorumReport): void {
  if (context !== '') headers.push('Causal-Context', context);
  headers.push('Quorate-Quorum', report, 'Quorate-Epoch', String(quorum.epoch));
  const { timings } = quorum;
  if (timings.length === 0) return;
  let text = '';
  for (const { node, ms } of timings) text += `${text === '' ? '' : ', '}${node};dur=${Math.round(ms * 100) / 100}`;
  headers.push('Server-Timing', text);
}

/**
 * Adds the validators for caches and conditional reads, and returns the ETag.
 *
 * `Last-Modified` is never later than `Date` (RFC 9110 8.8.2.1), even if the clock of the write's coordinator is ahead. The `Date` that Node adds may
 * be some event-loop ticks old, which matters for new values.
 */
function addValidators(
  edge: Edge,
  headers: FlatHeaders,
  siblings: readonly SiblingView[],
  form: Representation,
): string {
  const nowMs = edge.options.clock.wallMs();
  const modifiedMs = siblings.reduce((latest, { timestampMs }) => Math.max(latest, timestampMs), 0);
  const etag = etagOf(edge.creation, siblings, form);
  headers.push('ETag', etag, 'Last-Modified', httpDate(Math.min(modifiedMs, nowMs)));
  if (modifiedMs > nowMs - NEW_MS) headers.push('Date', httpDate(nowMs));
  const [{ expiresMs, fencingToken: fence } = {}] = siblings;
  if (fence !== undefined) headers.push('Quorate-Fence', String(fence));
  if (form !== 'value') headers.push('Vary', 'Accept');
  else if (expiresMs !== undefined) headers.push('Expires', httpDate(expiresMs));
  return etag;
}

/** Sends 200 with the only value, or 300 with the siblings in the requested form. */
function sendSiblings(
  exchange: Exchange,
  headers: FlatHeaders,
  siblings: readonly SiblingView[],
  form: Representation,
): void {
  const [only] = siblings;
  if (form === 'value' && only !== undefined) {
    headers.push('Content-Type', only.contentType === '' ? DEFAULT_CONTENT_TYPE : only.contentType);
    for (const [name, value] of only.meta) headers.push(`Quorate-Meta-${name}`, value);
    return sendBytes(exchange, 200, headers, only.value);
  }
  const { contentType, body } =
    form === 'multipart' ? siblingsMultipart(siblings) : { contentType: JSON_TYPE, body: siblingsJson(siblings) };
  headers.push('Content-Type', contentType);
  sendBytes(exchange, 300, headers, body);
}

function sendNotFound(exchange: Exchange, headers: FlatHeaders, { quorum, explanation }: GetResult): void {
  headers.push('Content-Type', PROBLEM_TYPE);
  const fault: Fault = {
    code: 'not-found',
    message: 'the key does not exist',
    details: { epoch: quorum.epoch, ...(explanation === undefined ? {} : { explain: explanation }) },
  };
  sendBytes(exchange, 404, headers, Buffer.from(problemText(fault, exchange.path)));
}
