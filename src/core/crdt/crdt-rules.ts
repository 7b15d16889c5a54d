import { groupedBy } from '../lists.ts';
import { isJsonObject } from '../text/exact-json.ts';
import type { CrdtType } from '../versions/version.ts';
import { type AppliedIncrement, totalOf } from './duplicate-increments.ts';
import { type DecodedEntry, latestOf } from './entries.ts';
import { counterSteps, type Fields, mapSteps, type ParseSteps, setSteps } from './parse-operation.ts';

/** What differs between the CRDTs. */
export interface CrdtRules {
  /** The JSON of an empty value, from which all has been removed. */
  readonly empty: string;
  readonly read: ParseSteps;
  readonly render: typeof renderFields;
  /** An operation that atomically replaces the `current` value by what `operation` would create from nothing. */
  readonly replace: (operation: Fields, current: unknown) => object;
}

/** The value, and the operation that creates it from nothing, both in JSON. */
type Rendered = readonly [json: string, operation: string];

export const CRDT_RULES: Readonly<Record<CrdtType, CrdtRules>> = {
  counter: { empty: '0', read: counterSteps, render: renderField, replace: replaceNumber },
  set: { empty: '[]', read: setSteps, render: renderField, replace: replaceMembers },
  map: { empty: '{}', read: mapSteps, render: renderFields, replace: replaceFields },
};

/** Shows the kind that was written last, if concurrent writers have made two kinds of the field. */
function renderField(
  entries: readonly DecodedEntry[],
  { entry }: DecodedEntry,
  duplicates: readonly AppliedIncrement[],
  field = '',
): Rendered {
  if (entry.kind === 'register') return [entry.json, `{"assign":${entry.json}}`];
  if (entry.kind === 'sum') {
    const total = String(totalOf(entries, field, duplicates));
    return [total, `{"increment":${total}}`];
  }
  const members = new Set(entries.flatMap((one) => (one.entry.kind === 'member' ? [one.entry.member] : [])));
  const json = JSON.stringify([...members].sort());
  return [json, `{"add":${json}}`];
}

function renderFields(
  all: readonly DecodedEntry[],
  latest: DecodedEntry,
  duplicates: readonly AppliedIncrement[],
): Rendered {
  const fields = groupedBy(all, ({ entry }) => entry.field);
  const values: string[] = [];
  const updates: string[] = [];
  for (const [field, entries] of [...fields].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const [json, operation] = renderField(entries, latestOf(entries) ?? latest, duplicates, field);
    values.push(`${JSON.stringify(field)}:${json}`);
    updates.push(`${JSON.stringify(field)}:${operation}`);
  }
  return [`{${values.join()}}`, `{"update":{${updates.join()}}}`];
}

function replaceNumber({ increment }: Fields, current: unknown): object {
  return { increment: Number(increment) - (typeof current === 'number' ? current : 0) };
}

function replaceMembers(operation: Fields, current: unknown): object {
  const members = new Set(Array.isArray(operation.add) ? operation.add : []);
  return { ...operation, remove: Array.isArray(current) ? current.filter((member) => !members.has(member)) : [] };
}

function replaceFields(operation: Fields, current: unknown): object {
  const fields = new Map(Object.entries(operation.update ?? {}));
  return { ...operation, remove: Object.keys(current ?? {}).filter((name) => !isAssigned(fields.get(name))) };
}

/** Whether the field's new value replaces the current one. To counters and sets it would be added. */
function isAssigned(field: unknown): boolean {
  return isJsonObject(field) ? 'assign' in field : field !== undefined;
}
