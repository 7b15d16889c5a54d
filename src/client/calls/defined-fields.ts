/** Copies an object without its missing fields: undefined, or null as JavaScript callers pass it. */
export function definedFields<Fields extends object>(
  fields: Fields,
): { [Name in keyof Fields]?: Exclude<Fields[Name], undefined> } {
  // Called for each item of a batch: with entries instead of a loop it takes three times as long.
  const found: Partial<Fields> = {};
  for (const name of Object.keys(fields) as (keyof Fields)[]) {
    const value = fields[name];
    if (value !== undefined && value !== null) found[name] = value;
  }
  return found as { [Name in keyof Fields]?: Exclude<Fields[Name], undefined> };
}

export function definedEntries<Value>(fields: Readonly<Record<string, Value | undefined>>): [string, Value][] {
  const entries: [string, Value][] = [];
  for (const name of Object.keys(fields)) {
    const value = fields[name];
    if (value !== undefined && value !== null) entries.push([name, value]);
  }
  return entries;
}
