import { randomUUID } from 'node:crypto';
import { fieldsOf } from '../../client/requests/response.ts';
import { stringifyExact } from '../../core/text/exact-json.ts';
import type { DumpedCrdt } from '../load/dump-line.ts';

type Fields = Readonly<Record<string, unknown>>;

/**
 * The operation that turns `present` into `wanted`, both of one type. It names only what differs, so a concurrent change
 * of anything else stays.
 */
export function differenceOf(wanted: DumpedCrdt, present: DumpedCrdt): DumpedCrdt {
  const [to, from] = [fieldsOf(wanted.operation), fieldsOf(present.operation)];
  return { ...wanted, operation: wanted.type === 'map' ? ofFields(to, from) : ofValue(to, from) };
}

function ofValue(to: Fields, from: Fields): object {
  if ('increment' in to) return { increment: Number(to.increment) - Number(from.increment) };
  const [wanted, present] = [membersOf(to), membersOf(from)];
  const remove = [...present].filter((member) => !wanted.has(member));
  return { add: [...wanted].filter((member) => !present.has(member)), remove: orUnknown(remove) };
}

function ofFields(to: Fields, from: Fields): object {
  const [wanted, present] = [updatesOf(to), updatesOf(from)];
  const update = new Map<string, object>();
  const remove = [...present.keys()].filter((name) => !wanted.has(name));
  for (const [name, field] of wanted) {
    const old = present.get(name);
    if (old !== undefined && stringifyExact(old) === stringifyExact(field)) continue;
    const isSameKind = old !== undefined && Object.keys(old).join() === Object.keys(field).join();
    if (old !== undefined && !isSameKind) remove.push(name);
    update.set(name, isSameKind && !('assign' in field) ? ofValue(field, old) : field);
  }
  return { update: Object.fromEntries(update), remove: orUnknown(remove) };
}

const membersOf = ({ add }: Fields): ReadonlySet<string> => new Set(Array.isArray(add) ? add : []);

const updatesOf = ({ update }: Fields): ReadonlyMap<string, Fields> =>
  new Map(Object.entries(fieldsOf(update)).map(([name, field]) => [name, fieldsOf(field)]));

/** An operation must not be empty, even if it changes only the expiry. */
const orUnknown = (removed: readonly string[]): readonly string[] => (removed.length > 0 ? removed : [NO_MEMBER]);

const NO_MEMBER = randomUUID();
