import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { versionOf } from '../../test/support/causality.ts';
import { MemoryLogDevice, MemoryStateTable } from '../../test/support/memory-devices.ts';
import {
  bytes,
  CACHING_LIMITS,
  dot,
  HeldOperations,
  key,
  openTestStore,
  type TestStore,
  text,
  turn,
} from '../../test/support/storage.ts';
import { encodeContainer } from '../core/causality/container.ts';
import { addDot, type DotSet, EMPTY_DOTS } from '../core/causality/dot-set.ts';
import { keyOf, type Partition, partition } from '../core/ids.ts';
import { isTombstoneRecord } from '../core/versions/tombstone.ts';
import type { Sequence, StoredObject } from '../platform/contracts/ports.ts';

/** The operations on the store, and on the devices below it, in order. */
type Step =
  | { readonly kind: 'put'; readonly partition: number; readonly key: number; readonly length: number }
  | { readonly kind: 'remove' | 'bury'; readonly partition: number; readonly key: number }
  | { readonly kind: 'meta'; readonly key: number; readonly present: boolean }
  | { readonly kind: 'durable'; readonly level: 'os' | 'flush' }
  | { readonly kind: 'release'; readonly index: number }
  | { readonly kind: 'time'; readonly ms: number };

/**
 * One life of the store: its steps, then the end of the process alone, perhaps because of a failed flush, or a power
 * cut that keeps the fraction `kept` of every unflushed write (per mille).
 */
interface Life {
  readonly steps: readonly Step[];
  readonly end: 'process' | 'flush' | 'power';
  readonly kept: readonly number[];
  /** The number of device operations in the next start before the power fails again; undefined: all succeed. */
  readonly startOperations: number | undefined;
}

const LAST_LIFE: Life = { steps: [], end: 'power', kept: [0], startOperations: undefined };

const partitionIndex = fc.integer({ min: 0, max: 2 });
const keyIndex = fc.integer({ min: 0, max: 4 });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ kind: fc.constant('put'), partition: partitionIndex, key: keyIndex, length: fc.nat(200) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constantFrom('remove', 'bury'), partition: partitionIndex, key: keyIndex }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('meta'), key: keyIndex, present: fc.boolean() }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('durable'), level: fc.constantFrom('os', 'flush') }) },
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('release'), index: fc.nat(3) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('time'), ms: fc.constantFrom(0, 0, 500, 1000) }) },
);
const life: fc.Arbitrary<Life> = fc.record({
  steps: fc.array(step, { maxLength: 80, size: 'max' }),
  end: fc.constantFrom('process', 'flush', 'power'),
  kept: fc.array(fc.oneof(fc.constant(0), fc.constant(1000), fc.nat(1000)), { minLength: 1, maxLength: 8 }),
  startOperations: fc.option(fc.nat(12), { nil: undefined }),
});

/** The expected content of the store: immutable, so that every prefix of the changes stays available. */
interface Model {
  readonly objects: ReadonlyMap<string, string>;
  readonly meta: ReadonlyMap<string, string>;
  readonly clocks: ReadonlyMap<Partition, DotSet>;
}

const EMPTY_MODEL: Model = { objects: new Map(), meta: new Map(), clocks: new Map() };

function changed<V>(map: ReadonlyMap<string, V>, at: string, value: V | undefined): ReadonlyMap<string, V> {
  const next = new Map(map);
  if (value === undefined) next.delete(at);
  else next.set(at, value);
  return next;
}

function objectOf(next: Extract<Step, { kind: 'put' | 'remove' | 'bury' }>, name: string): string | undefined {
  if (next.kind === 'put') return name.padStart(next.length / 2, '.').padEnd(next.length, '.');
  return next.kind === 'bury' ? tombstone(name) : undefined;
}

/** An encoded container with a delete, which is readable text. */
function tombstone(name: string): string {
  const version = versionOf('', { isTombstone: true, contentType: name });
  return text(encodeContainer({ siblings: [{ dot: dot(1), version }], context: EMPTY_DOTS })) ?? '';
}

function contentOf({ store }: TestStore): Model {
  const objects = new Map<string, string>();
  const clocks = new Map<Partition, DotSet>();
  for (let p = 0; p < 3; p++) {
    if (store.causalClock(partition(p)).length > 0) clocks.set(partition(p), store.causalClock(partition(p)));
    for (let k = 0; k < 5; k++) {
      const object = text(store.read(partition(p), key(`${k}`)));
      if (object !== undefined) objects.set(`${p}/${k}`, object);
    }
    const inOrder = [...objects].filter(([name]) => name.startsWith(`${p}/`));
    const named = (found: readonly StoredObject[]): unknown =>
      found.map((one) => [`${p}/${keyOf(one.key)}`, text(one.object)]);
    expect(named(store.scan(partition(p), undefined, 10))).toEqual(inOrder);
    const values = inOrder.filter(([, object]) => !isTombstoneRecord(bytes(object)));
    expect(named(store.scanOutlines(partition(p), undefined, { limit: 10 }))).toEqual(expect.arrayContaining(values));
  }
  const meta = new Map(store.metaWithPrefix('').map((record) => [record.key, text(record.value) ?? '']));
  return { objects, meta, clocks };
}

/** Sorted, so that equal models compare as equal. */
function comparable({ objects, meta, clocks }: Model): unknown {
  return [[...objects].sort(), [...meta].sort(), [...clocks].sort(([a], [b]) => a - b)];
}

class Lives {
  private log = new MemoryLogDevice(600);
  private state = new MemoryStateTable();
  /** The model after each change; those before `base` are history. */
  private models: Model[] = [EMPTY_MODEL];
  private counter = 0;
  private durable: Record<'os' | 'flush', Sequence> = { os: 0, flush: 0 };
  /** The sequence up to which the next start must find everything, given how the last life ended. */
  private promised: Sequence = 0;

  async live({ steps, end, kept, startOperations }: Life): Promise<void> {
    const held = new HeldOperations();
    const world = await this.start(held, startOperations, kept);
    for (const next of steps) await this.take(next, world, held);
    if (end === 'power') return this.cutPower(kept);
    if (end === 'flush') this.log = this.log.afterFailedFlush();
    this.promised = Math.max(this.durable.flush, this.durable.os);
  }

  /** Starts the store; if the power fails during the start, starts it again. */
  private async start(
    held: HeldOperations,
    operations: number | undefined,
    kept: readonly number[],
  ): Promise<TestStore> {
    if (operations !== undefined) {
      const doomed = new HeldOperations();
      this.attach(doomed);
      void openTestStore({ log: this.log, state: this.state, limits: CACHING_LIMITS });
      await turn();
      for (let i = 0; i < operations; i++) await doomed.release();
      this.cutPower(kept);
    }
    this.attach(held);
    const opening = openTestStore({ log: this.log, state: this.state, limits: CACHING_LIMITS });
    await turn();
    await held.releaseAll();
    const world = await opening;
    await this.check(world);
    return world;
  }

  /** The content is a prefix of the changes, and includes all durable ones, objects and clocks alike. */
  private async check(world: TestStore): Promise<void> {
    const through = world.store.applyMeta([]) - 1;
    expect(through).toBeGreaterThanOrEqual(this.promised);
    expect(through).toBeLessThan(this.models.length);
    const model = this.models[through] ?? EMPTY_MODEL;
    expect(comparable(contentOf(world))).toEqual(comparable(model));
    expect(world.store.vanished).toEqual([]);
    this.models = [...this.models.slice(0, through + 1), model];
    // A start moves all changes into the state, so from here on they are on disk.
    this.durable = { os: through, flush: through };
  }

  private async take(next: Step, world: TestStore, held: HeldOperations): Promise<void> {
    if (next.kind === 'release') return held.release(next.index);
    if (next.kind === 'time') {
      world.clock.advance(next.ms);
      return turn();
    }
    if (next.kind === 'durable') {
      const sequence = this.models.length - 1;
      void world.store.durable(sequence, next.level).then(() => {
        this.durable[next.level] = Math.max(this.durable[next.level], sequence);
      });
      return turn();
    }
    const model = this.change(next, world);
    this.models.push(model);
    expect(comparable(contentOf(world))).toEqual(comparable(model));
  }

  private change(next: Extract<Step, { kind: 'put' | 'remove' | 'bury' | 'meta' }>, { store }: TestStore): Model {
    const model = this.models.at(-1) ?? EMPTY_MODEL;
    const value = `${++this.counter}`;
    if (next.kind === 'meta') {
      const at = `m${next.key}`;
      store.applyMeta([{ key: at, value: next.present ? bytes(value) : undefined }]);
      return { ...model, meta: changed(model.meta, at, next.present ? value : undefined) };
    }
    const where = partition(next.partition);
    const object = objectOf(next, value);
    store.apply(where, key(`${next.key}`), object === undefined ? undefined : bytes(object), [dot(this.counter)]);
    const clocks = new Map(model.clocks).set(where, addDot(model.clocks.get(where) ?? EMPTY_DOTS, dot(this.counter)));
    return { ...model, objects: changed(model.objects, `${next.partition}/${next.key}`, object), clocks };
  }

  private attach(held: HeldOperations): void {
    this.log = this.log.afterProcessCrash(held.settle);
    this.state = this.state.afterPowerCut(held.settle);
  }

  private cutPower(kept: readonly number[]): void {
    this.promised = this.durable.flush;
    let at = 0;
    this.log = this.log.afterPowerCut((length) => Math.round((length * (kept[at++ % kept.length] ?? 0)) / 1000));
    this.state = this.state.afterPowerCut();
  }
}

describe('a power cut at any moment', () => {
  it('leaves a prefix of the changes that holds all that were durable', async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(life, { minLength: 1, maxLength: 4, size: 'max' }), async (all) => {
        const lives = new Lives();
        for (const one of [...all, LAST_LIFE]) await lives.live(one);
      }),
      { numRuns: Number(process.env.QUORATE_RUNS ?? 150) },
    );
  });
});
