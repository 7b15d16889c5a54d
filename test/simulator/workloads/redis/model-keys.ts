/** The state of the model: the keys of one group as plain values in memory, and how they expire. */
import { plainValue } from '../../../../src/features/collections/types/json-form.ts';
import { type Entry, NEVER } from '../../../../src/features/collections/types/value.ts';
import { type Step, withCollection } from '../../../../src/server/redis/commands/command.ts';
import { hashOf } from '../../../../src/server/redis/keys/hash-expiry.ts';
import { applySteps } from '../../../../src/server/redis/keys/update.ts';
import { SHORT_LIFE_MS } from './redis-plan.ts';

export interface Version {
  readonly entry: Entry | undefined;
  /** The entry as text. */
  readonly id: string;
  /** The calls that need to know whether the key is written again, by their `calledAt`. */
  readonly watchers: readonly number[];
}

const MISSING: Version = { entry: undefined, id: '', watchers: [] };

export class Keys {
  readonly id: string;

  static missing(names: readonly string[]): Keys {
    return new Keys(Object.fromEntries(names.map((name) => [name, MISSING])));
  }

  private constructor(private readonly versions: Readonly<Record<string, Version>>) {
    this.id = String(Object.values(versions).map(({ id, watchers }) => `${id} (${watchers})`));
  }

  get(key: string): Version {
    return this.versions[key] ?? MISSING;
  }

  with(key: string, entry: Entry | undefined): Keys {
    const id = entry === undefined ? '' : `${entry.expiresMs} ${plainValue(entry.value).value}`;
    return new Keys({ ...this.versions, [key]: { entry, id, watchers: [] } });
  }

  /** The watchers are a sorted set, so that neither their order nor a repeated read makes a new state. */
  watched(key: string, watcher: number): Keys {
    if (this.isUnchanged(key, watcher)) return this;
    const version = this.get(key);
    const watchers = [...version.watchers, watcher].sort((a, b) => a - b);
    return new Keys({ ...this.versions, [key]: { ...version, watchers } });
  }

  isUnchanged(key: string, watcher: number): boolean {
    return this.get(key).watchers.includes(watcher);
  }
}

/** The times that the nodes may have gone by during a call. */
export interface Period {
  readonly earliestMs: number;
  readonly latestMs: number;
}

/**
 * No client knows the exact time of a command. So call `i` runs at this time plus `i` in the model, where nothing
 * expires by itself. An expiry then names the call that has set it, whose period bounds the real one.
 */
const MODEL_MS = 1_000_000;

/** How one call reads and writes keys. */
export class Access {
  constructor(
    private readonly index: number,
    private readonly own: Period,
    private readonly periods: readonly Period[],
  ) {}

  /** Uses the product's pure command functions, which other tests compare with a real Redis. */
  apply(steps: readonly Step[], entry: Entry | undefined): ReturnType<typeof applySteps> {
    return applySteps(steps, entry, {
      nowMs: MODEL_MS + this.index,
      seed: 0,
      bytesMax: NEVER,
      defaultExpiresMs: NEVER,
    });
  }

  /**
   * Each entry that the call may find, with the keys afterwards. The expiry of a key is a write (rule agreed-expiry).
   * That of a field is not, so a node whose clock is behind may still show the field.
   */
  *read(keys: Keys, key: string): Iterable<readonly [Entry | undefined, Keys]> {
    const { entry } = keys.get(key);
    for (const isExpired of this.mayBeExpired(entry?.expiresMs ?? NEVER)) {
      if (isExpired) yield [undefined, keys.with(key, undefined)];
      else for (const visible of this.withoutExpiredFields(entry)) yield [visible, keys];
    }
  }

  private withoutExpiredFields(entry: Entry | undefined): readonly (Entry | undefined)[] {
    if (entry?.value.type !== 'hash' || entry.value.expiries === undefined) return [entry];
    const { fields, expiries } = entry.value;
    let choices: readonly string[][] = [[]];
    for (const [field, expiresMs] of expiries.slice())
      choices = choices.flatMap((gone) => this.mayBeExpired(expiresMs).map((is) => (is ? [...gone, field] : gone)));
    return choices.map((gone) => withCollection(entry, hashOf(fields.without(gone), expiries.without(gone))));
  }

  private mayBeExpired(expiresMs: number): readonly boolean[] {
    const set = this.periods[expiresMs - SHORT_LIFE_MS - MODEL_MS];
    if (set === undefined || this.own.latestMs < set.earliestMs + SHORT_LIFE_MS) return [false];
    return this.own.earliestMs > set.latestMs + SHORT_LIFE_MS ? [true] : [false, true];
  }
}
