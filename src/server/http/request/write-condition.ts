import { type Dot, parseDot } from '../../../core/causality/dot.ts';
import type { Condition } from '../../../core/condition.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { HttpContext } from '../http-context.ts';
import { etagsIn, originalEtag } from '../response/representations.ts';
import type { RequestHeaders } from './request-headers.ts';
import { badHeader } from './request-headers.ts';

/**
 * The precondition of a write (compare-and-set), from its headers (RFC 9110 13.1). Linearizable buckets support
 * `If-None-Match: *`, `If-Match: *`, and `If-Match` with ETags. Errors: conditional-unsupported, bad-header.
 */
export function writeCondition(http: HttpContext, bucket: string, headers: RequestHeaders): Condition | undefined {
  const { ifMatch, ifNoneMatch, ifUnmodifiedSince } = headers;
  if (ifMatch === undefined && ifNoneMatch === undefined && ifUnmodifiedSince === undefined) return undefined;
  if (ifUnmodifiedSince !== undefined || http.api.bucket(bucket).conflict !== 'refuse') rejectConditionalWrite(headers);
  return conditionIn(headers, http.creation);
}

/** As {@link writeCondition}, for a bucket that is known to be linearizable. Errors: bad-header. */
export function conditionIn({ ifMatch, ifNoneMatch }: Conditions, creation: string): Condition | undefined {
  if (ifMatch === undefined && ifNoneMatch === undefined) return undefined;
  if (ifMatch !== undefined && ifNoneMatch !== undefined)
    throw badHeader('If-None-Match', 'expected If-Match or If-None-Match, not both');
  if (ifMatch !== undefined)
    return ifMatch.trim() === '*' ? { kind: 'present' } : { kind: 'written-by', dots: dotsIn(ifMatch, creation) };
  if (ifNoneMatch?.trim() === '*') return { kind: 'absent' };
  throw badHeader('If-None-Match', 'If-None-Match on a write: expected *');
}

type Conditions = Pick<RequestHeaders, 'ifMatch' | 'ifNoneMatch' | 'ifUnmodifiedSince'>;

/** `If-Modified-Since` is ignored (RFC 9110 13.1.3): seconds are too coarse to distinguish two writes. */
export function rejectConditionalRead({ ifMatch, ifUnmodifiedSince }: Conditions): void {
  if (ifMatch === undefined && ifUnmodifiedSince === undefined) return;
  const field = ifMatch === undefined ? 'If-Unmodified-Since' : 'If-Match';
  throw new StoreError('not-supported', `${field} on a read is not supported`, { field });
}

/** Errors: conditional-unsupported. */
export function rejectConditionalWrite({ ifMatch, ifNoneMatch, ifUnmodifiedSince }: Conditions): void {
  const field =
    (ifMatch !== undefined && 'If-Match') ||
    (ifNoneMatch !== undefined && 'If-None-Match') ||
    (ifUnmodifiedSince !== undefined && 'If-Unmodified-Since');
  if (field === false) return;
  const advice = field === 'If-Unmodified-Since' ? '' : ', except in buckets with {"conflict":"linearizable"}';
  throw new StoreError('conditional-unsupported', `${field} on a write is not supported${advice}`, { field });
}

/**
 * The dots in strong ETags of single values; other ETags match nothing. Errors: bad-header if a proxy has changed them,
 * since a new read would not help the client.
 */
function dotsIn(ifMatch: string, creation: string): readonly Dot[] {
  const named = etagsIn(ifMatch).flatMap((tag) => {
    const given = originalEtag(tag);
    const dot = given.startsWith(`"${creation}-`) ? parseDot(given.slice(creation.length + 2, -1)) : undefined;
    return dot === undefined ? [] : [{ dot, given, isStrong: given === tag }];
  });
  const dots = named.flatMap(({ dot, isStrong }) => (isStrong ? dot : []));
  const [first] = named;
  if (first === undefined || dots.length > 0) return dots;
  const advice = `send ${first.given}, or disable compression of values in the proxy`;
  throw badHeader('If-Match', `a proxy that compresses responses has changed this ETag: ${advice}`);
}
