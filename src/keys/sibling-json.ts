/** A sibling as JSON, in responses and in dumps. */
import { formatDot } from '../core/causality/dot.ts';
import { verbatim } from '../core/text/exact-json.ts';
import { isoDate } from '../platform/encoding/date-text.ts';
import { headerText } from '../platform/encoding/header-text.ts';
import { jsonValue } from '../platform/encoding/json-value.ts';
import type { SiblingView } from '../replication/coordinator/api.ts';

export const DEFAULT_CONTENT_TYPE = 'application/octet-stream';

/** How an encoding represents the bytes of a value. */
export type ValueFields = (value: Uint8Array) => object;

export const siblingJson = (sibling: SiblingView): object => siblingFields(sibling, jsonValue);

export function siblingFields(sibling: SiblingView, valueFields: ValueFields): object {
  return { dot: formatDot(sibling.dot), ...versionFields(sibling, valueFields) };
}

/** The operation of a map keeps its digits only if these fields are written by `stringifyExact`. */
export function versionFields(
  { contentType, value, timestampMs, expiresMs, meta, merged, tooLarge }: SiblingView,
  valueFields: ValueFields,
): object {
  return {
    contentType: contentType === '' ? DEFAULT_CONTENT_TYPE : headerText(contentType),
    ...(tooLarge === undefined ? valueFields(value) : { tooLarge }),
    lastModified: isoDate(timestampMs),
    ...(expiresMs === undefined ? {} : { expires: isoDate(expiresMs) }),
    meta: Object.fromEntries(meta.map(([name, text]) => [name, headerText(text)])),
    ...(merged === undefined ? {} : { type: merged.type, operation: verbatim(merged.operation) }),
  };
}
