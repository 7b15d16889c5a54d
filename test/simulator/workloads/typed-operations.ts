import type { Step } from '../../../src/core/crdt/operation.ts';
import type { CrdtType } from '../../../src/core/versions/version.ts';
import type { Plan } from '../planning/plan.ts';
import { type Asks, drawAsks, drawManners, drawMoment } from '../planning/request-parameters.ts';
import { seedOf } from '../planning/swarm.ts';
import { Dice } from '../world/chance.ts';

/** A request for a counter, set or map. Its context is that of an earlier read of the key. */
export interface TypedOperation extends Partial<Asks> {
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  readonly type: CrdtType;
  /** What has an even number is never deleted as a whole. */
  readonly key: number;
  readonly kind: 'get' | 'change' | 'delete';
  readonly steps: readonly Step[];
  /** Writes with the same number go together, as a batch. */
  readonly batch?: number;
}

const KEYS = 2;
/** Whatever is written to it expires soon. */
export const BRIEF_KEY = 1000;
const MEMBERS = ['a', 'b', 'c'] as const;
/** Sums are written with base 4, one digit for each increment: so a sum tells how often it contains each of them. */
const BASE = 4;
export const DIGITS = 26;
/**
 * In sets and in this field of maps, every operation adds a member of its own, which nobody removes: it tells what has
 * taken effect.
 */
export const LOG_FIELD = 'log';
export const MAP_FIELDS = { tags: 'tags', visits: 'visits', name: 'name' } as const;

export function drawTypedOperations({ seed, shape: { nodes, n }, healMs }: Plan): readonly TypedOperation[] {
  const dice = new Dice(seedOf(seed, 'crdts'));
  const manners = drawManners(dice);
  const increments = new Map<string, number>();
  const drawn: TypedOperation[] = [];
  const count = dice.whole(60, 220);
  for (let id = 0; id < count; id++) {
    const last = drawn.at(-1);
    const isOfBatch = last !== undefined && last.kind !== 'get' && dice.chance(0.1);
    const type = dice.pick(['counter', 'set', 'map'] as const);
    const ofType = drawn.filter((one) => one.type === type);
    const { key, atMs } = drawMoment(dice, manners, ofType, healMs, () =>
      dice.chance(0.2) ? BRIEF_KEY : dice.whole(0, KEYS - 1),
    );
    const increment = (field: string): readonly Step[] => {
      const counter = `${type}${key} ${field}`;
      const digit = increments.get(counter) ?? 0;
      if (digit === DIGITS) return [];
      increments.set(counter, digit + 1);
      return [{ kind: 'increment', field, by: incrementOf(digit) }];
    };
    const which = isOfBatch ? 1 : dice.next();
    const isDelete = which >= 0.25 && which < 0.29 && key % 2 === 1;
    const steps = which < 0.25 || isDelete ? [] : drawSteps(type, id, dice, increment);
    const kind = isDelete ? 'delete' : steps.length === 0 ? 'get' : 'change';
    drawn.push({
      ...{ id, atMs, node: dice.whole(0, nodes - 1), type, key, kind, steps },
      ...drawAsks({ bucket: 'types', isRead: kind === 'get', isDelete, n, nodes, dice, manners }),
      ...(key === BRIEF_KEY && kind === 'change' && { ttlMs: dice.whole(1000, 4000) }),
      ...(isOfBatch && { atMs: last.atMs, node: last.node, batch: last.batch ?? last.id }),
    });
  }
  return drawn;
}

function drawSteps(
  type: CrdtType,
  id: number,
  dice: Dice,
  increment: (field: string) => readonly Step[],
): readonly Step[] {
  if (type === 'counter') return increment('');
  const [removed, added] = [dice.pick(MEMBERS), dice.pick(MEMBERS)];
  const which = dice.next();
  if (type === 'set')
    return [
      ...(which < 0.6 ? [removeStep('', removed)] : []),
      ...(which > 0.5 ? [addStep('', added)] : []),
      markerOf(type, id),
    ];
  const { tags, visits, name } = MAP_FIELDS;
  const field = dice.pick([tags, visits, name]);
  const removals = which < 0.2 ? [removeStep(field, undefined)] : which < 0.35 ? [removeStep(tags, removed)] : [];
  const changes = dice.next();
  return [
    ...removals,
    ...(changes < 0.4 ? [addStep(tags, added)] : []),
    ...(changes > 0.3 && changes < 0.7 ? increment(visits) : []),
    ...(changes > 0.6 && changes < 0.9
      ? [{ kind: 'assign' as const, field: name, json: JSON.stringify(`v${id}`) }]
      : []),
    markerOf(type, id),
  ];
}

export function markerOf(type: CrdtType, id: number): Step {
  return addStep(type === 'map' ? LOG_FIELD : '', `#${id}`);
}

/** The operation that has added the member, if it is such a one. */
export function markedBy(member: string): number | undefined {
  return member.startsWith('#') ? Number(member.slice(1)) : undefined;
}

/** Every third one is a decrement. */
export function incrementOf(digit: number): number {
  return signOf(digit) * BASE ** digit;
}

export function digitOf(by: number): number {
  return Math.round(Math.log(Math.abs(by)) / Math.log(BASE));
}

/** How often the sum contains each increment. Undefined for what no such increments can come to. */
export function digitsOf(sum: number): readonly number[] | undefined {
  let rest = sum;
  const digits = Array.from({ length: DIGITS }, (_, digit) => {
    const times = (((signOf(digit) * rest) % BASE) + BASE) % BASE;
    rest = (rest - signOf(digit) * times) / BASE;
    return times;
  });
  return rest === 0 ? digits : undefined;
}

const signOf = (digit: number): number => (digit % 3 === 2 ? -1 : 1);
const addStep = (field: string, member: string): Step => ({ kind: 'add', field, member });
const removeStep = (field: string, member: string | undefined): Step => ({ kind: 'remove', field, member });
