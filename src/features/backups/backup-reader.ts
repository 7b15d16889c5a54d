import { DecodeError } from '../../core/bytes.ts';
import { FatalError, StoreError } from '../../platform/contracts/errors.ts';
import type { Checksum32, StateEntry, StateTable } from '../../storage/devices.ts';
import type { StateFileReader, UnreadEntry } from '../../storage/state/pages/state-file-reader.ts';
import { type Bounds, checkedContent, EVERYTHING, metaStateKey } from '../../storage/state/state-format.ts';

const ENTRIES_PER_STEP = 500;
const STEP_BYTES = 4 << 20;

export interface VerifiedEntry extends StateEntry {
  /** The value with its checksum. */
  readonly stored: Uint8Array;
}

export type StoredEntries = Pick<StateFileReader, 'get' | 'range'> & { entries(): Iterable<StateEntry> };

/** Reads a backup, and checks each record. Errors of all methods: FatalError, if it is damaged or cannot be read. */
export class BackupReader {
  /** `name`: what errors call the backup, such as `the backup nightly/n2`. */
  constructor(
    readonly stored: StoredEntries,
    private readonly checksum32: Checksum32,
    readonly name: string,
  ) {}

  /** For a backup that is still open for writing. It must not change while its entries are read. */
  static ofTable(state: StateTable, checksum32: Checksum32): BackupReader {
    const stored = {
      get: (key: Uint8Array) => state.get(key),
      entries: () => state.range(...EVERYTHING),
      *range(bounds: Bounds) {
        for (const { key, value } of state.range(...bounds)) yield { key, read: () => value };
      },
    };
    return new BackupReader(stored, checksum32, 'the backup');
  }

  meta(name: string): Uint8Array | undefined {
    return this.get(metaStateKey(name), ` (record ${name})`);
  }

  get(key: Uint8Array, where = ''): Uint8Array | undefined {
    return readable(this.name, () => {
      const value = this.stored.get(key);
      return value && this.verified({ key, value }, where).value;
    });
  }

  /** The entries of a range, in key order. The caller must pass each to {@link checkedValue}, which checks its key too. */
  *range(bounds: Bounds): Generator<UnreadEntry, undefined> {
    try {
      yield* this.stored.range(bounds, (neighbour) => this.checkedValue(neighbour));
    } catch (error) {
      throw named(this.name, error);
    }
  }

  checkedValue({ key, read }: UnreadEntry): Uint8Array {
    return readable(this.name, () => this.verified({ key, value: read() }).value);
  }

  /** All entries in key order, a batch per event-loop tick. */
  *entries(): Generator<readonly VerifiedEntry[], void> {
    let found: VerifiedEntry[] = [];
    let bytes = 0;
    try {
      for (const entry of this.stored.entries()) {
        found.push(this.verified(entry));
        bytes += entry.value.length;
        if (found.length < ENTRIES_PER_STEP && bytes < STEP_BYTES) continue;
        yield found;
        found = [];
        bytes = 0;
      }
    } catch (error) {
      throw named(this.name, error);
    }
    if (found.length > 0) yield found;
  }

  private verified({ key, value: stored }: StateEntry, where = ''): VerifiedEntry {
    const value = checkedContent(key, stored, this.checksum32);
    if (value === undefined) throw damagedBackup(this.name, `a checksum does not match${where}`);
    return { key, value, stored };
  }
}

/** Runs `read`, and names the backup in errors that concern its content or its disk. */
export function readable<T>(name: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw named(name, error);
  }
}

export function named(name: string, error: unknown): unknown {
  if (error instanceof StoreError || error instanceof DecodeError) return damagedBackup(name, error.message);
  if (!(error instanceof Error && 'syscall' in error)) return error;
  return new FatalError(`${name} cannot be read: ${error.message}`, 1, { cause: error });
}

export const damagedBackup = (name: string, what: string): FatalError => new FatalError(`${name} is damaged: ${what}`);
