/** Recognises the exports of other stores, which must be converted before they are loaded. */
import { isJsonObject } from '../../core/text/exact-json.ts';
import { decodeBase64 } from '../../platform/encoding/json-value.ts';

interface ExportFormat {
  readonly store: string;
  readonly encoding: string;
  /** Accepts a whole export, and one of its entries. */
  readonly matches: (document: Readonly<Record<string, unknown>>) => boolean;
}

const FORMATS: readonly ExportFormat[] = [
  {
    store: 'etcd',
    encoding: 'keys and values are base64',
    matches: (document) => [document, firstOf(document.kvs)].some(isEtcdEntry),
  },
  {
    store: 'Consul',
    encoding: 'values are base64',
    matches: ({ key, flags, value }) => typeof key === 'string' && typeof flags === 'number' && isBase64(value),
  },
  {
    store: 'DynamoDB',
    encoding: 'values are wrapped in their types',
    matches: (document) => [document, document.Item, firstOf(document.Items)].some(isDynamoItem),
  },
];

/** How to convert the file that begins with this JSON document. Undefined if it is no known export. */
export function exportAdvice(json: string): string | undefined {
  let document: unknown;
  try {
    document = JSON.parse(json);
  } catch {
    return undefined;
  }
  const format = FORMATS.find(({ matches }) => isJsonObject(document) && matches(document));
  if (format === undefined) return undefined;
  const { store, encoding } = format;
  return `This looks like an export of ${store}, whose ${encoding}: convert it with the jq command in the package's docs/import.md#from-${store.toLowerCase()}`;
}

const firstOf = (list: unknown): unknown => (Array.isArray(list) ? list[0] : undefined);

const isBase64 = (text: unknown): boolean => decodeBase64(text) !== undefined;

const isEtcdEntry = (entry: unknown): boolean => isJsonObject(entry) && 'mod_revision' in entry && isBase64(entry.key);

const DYNAMO_TYPES = new Set(['S', 'N', 'B', 'BOOL', 'NULL', 'M', 'L', 'SS', 'NS', 'BS']);

function isDynamoItem(item: unknown): boolean {
  const values = isJsonObject(item) ? Object.values(item) : [];
  return (
    values.length > 0 && values.every((value) => isJsonObject(value) && DYNAMO_TYPES.has(Object.keys(value).join()))
  );
}
