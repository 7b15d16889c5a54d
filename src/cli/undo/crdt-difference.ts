import { fieldsOf } from '../../client/requests/response.ts';
import { groupedBy } from '../../core/lists.ts';
import { stringifyExact } from '../../core/text/exact-json.ts';
import type { CrdtType } from '../../core/versions/version.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Every node accepts an operation of 1 MiB. */
const OPERATION_BYTES_MAX = 1_000_000;

/** An operation on one member or field. */
interface Change {
  readonly operation: Fields;
  /** Whether it makes the value smaller. */
  readonly shrinks: boolean;
}

/**
 * The operations that turn one value of a type into another. Both are given as the operation that creates them, which is
 * `{}` for no value. Undefined if two counters are too far apart for an increment.
 *
 * 1. They name only what differs, so a concurrent change of anything else stays.
 * 2. There is at least one, which can carry an expiry. Each fits into a request.
 * 3. No value on the way is larger than both ends, so none exceeds a limit.
 * 4. From a value on the way, the result is the remaining operations. So an interrupted run can be recognised.
 */
export function operationsBetween(type: CrdtType, present: object, wanted: object): readonly object[] | undefined {
  const changes = (type === 'map' ? ofFields : ofValue)(fieldsOf(present), fieldsOf(wanted));
  if (changes === undefined) return undefined;
  const ordered = changes.toSorted((a, b) => Number(b.shrinks) - Number(a.shrinks)).map(({ operation }) => operation);
  return ordered.length === 0 ? [NO_CHANGE[type]] : [...requestsOf(ordered)].map(joined);
}

const NO_CHANGE = { counter: { increment: 0 }, set: { add: [] }, map: { update: {} } } as const;

function ofValue(from: Fields, to: Fields): readonly Change[] | undefined {
  if ('increment' in to) {
    const count = Number(from.increment ?? 0);
    const increment = Number(to.increment) - count;
    return [count, increment].every(Number.isSafeInteger) ? [{ operation: { increment }, shrinks: false }] : undefined;
  }
  const [present, wanted] = [membersOf(from), membersOf(to)];
  return [
    ...lacking(present, wanted).map((member) => ({ operation: { remove: [member] }, shrinks: true })),
    ...lacking(wanted, present).map((member) => ({ operation: { add: [member] }, shrinks: false })),
  ];
}

function ofFields(from: Fields, to: Fields): readonly Change[] {
  const [present, wanted] = [updatesOf(from), updatesOf(to)];
  const names = [...new Set([...present.keys(), ...wanted.keys()])].sort();
  return names.flatMap((name) => ofField(name, present.get(name), wanted.get(name)));
}

function ofField(name: string, from: Fields | undefined, to: Fields | undefined): readonly Change[] {
  const removal = { operation: { remove: [name] }, shrinks: true };
  if (to === undefined) return [removal];
  const [oldText, text] = [stringifyExact(from ?? {}), stringifyExact(to)];
  if (oldText === text) return [];
  const isOtherKind = from !== undefined && Object.keys(from).join() !== Object.keys(to).join();
  const assignment = { operation: to, shrinks: Buffer.byteLength(text) < Buffer.byteLength(oldText) };
  const changes = isOtherKind ? undefined : 'assign' in to ? [assignment] : ofValue(from ?? {}, to);
  if (changes === undefined) return [removal, ...ofField(name, undefined, to)];
  return changes.map(({ operation, shrinks }) => ({ operation: { update: { [name]: operation } }, shrinks }));
}

/** Groups operations in their order. A group is smaller when it is joined. */
function* requestsOf(operations: readonly Fields[]): Generator<readonly Fields[], void> {
  let [group, groupBytes] = [[] as Fields[], 0];
  for (const operation of operations) {
    const bytes = Buffer.byteLength(stringifyExact(operation));
    if (group.length > 0 && groupBytes + bytes > OPERATION_BYTES_MAX) {
      yield group;
      [group, groupBytes] = [[], 0];
    }
    group.push(operation);
    groupBytes += bytes;
  }
  yield group;
}

/** An increment or an assignment is the only operation on its field. */
function joined(operations: readonly Fields[]): Fields {
  const [first = {}] = operations;
  if (operations.length === 1) return first;
  const [add, remove] = [operations.flatMap((one) => one.add ?? []), operations.flatMap((one) => one.remove ?? [])];
  const updates = groupedBy(
    operations.flatMap((one) => [...updatesOf(one)]),
    ([name]) => name,
  );
  if (updates.size === 0) return add.length === 0 ? { remove } : { add, remove };
  const update = [...updates].map(([name, all]) => [name, joined(all.map(([, operation]) => operation))]);
  return { update: Object.fromEntries(update), remove };
}

const membersOf = ({ add }: Fields): ReadonlySet<string> => new Set(Array.isArray(add) ? add : []);

const lacking = (all: ReadonlySet<string>, other: ReadonlySet<string>): readonly string[] =>
  [...all].filter((member) => !other.has(member));

const updatesOf = ({ update }: Fields): ReadonlyMap<string, Fields> =>
  new Map(Object.entries(fieldsOf(update)).map(([name, field]) => [name, fieldsOf(field)]));
