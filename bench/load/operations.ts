import type { Distribution } from '../report/bench-report.ts';
import type { Operation, OperationKind } from '../stores/store.ts';
import { hash, type KeyChooser, latest, scrambledZipfian, uniform } from './key-chooser.ts';

/** Which operations a workload is made of: shares of one. An insert is of a new key. */
export interface Mix {
  readonly name: string;
  readonly read: number;
  readonly update: number;
  readonly insert: number;
  readonly scan: number;
  readonly readModifyWrite: number;
  readonly distribution: Distribution;
}

const NONE = { read: 0, update: 0, insert: 0, scan: 0, readModifyWrite: 0, distribution: 'uniform' } as const;

export const PUT: Mix = { ...NONE, name: 'PUT', update: 1 };
export const GET: Mix = { ...NONE, name: 'GET', read: 1 };
export const HALF_AND_HALF: Mix = { ...NONE, name: 'half reads, half writes', read: 0.5, update: 0.5 };
export const READ_MODIFY_WRITE: Mix = { ...NONE, name: 'read-modify-write', readModifyWrite: 1 };

export function readsAndWrites(readPercent: number): Mix {
  return { ...NONE, name: `${readPercent} % reads`, read: readPercent / 100, update: 1 - readPercent / 100 };
}

/** Cooper et al., "Benchmarking cloud serving systems with YCSB", SoCC 2010, table 2; F is from its distribution. */
export const YCSB: readonly Mix[] = [
  { ...NONE, name: 'YCSB A', read: 0.5, update: 0.5, distribution: 'zipfian' },
  { ...NONE, name: 'YCSB B', read: 0.95, update: 0.05, distribution: 'zipfian' },
  { ...NONE, name: 'YCSB C', read: 1, distribution: 'zipfian' },
  { ...NONE, name: 'YCSB D', read: 0.95, insert: 0.05, distribution: 'latest' },
  { ...NONE, name: 'YCSB E', scan: 0.95, insert: 0.05, distribution: 'zipfian' },
  { ...NONE, name: 'YCSB F', read: 0.5, readModifyWrite: 0.5, distribution: 'zipfian' },
];

/** As in YCSB E, the length of a scan is uniform from 1 to this. */
const SCAN_KEYS_MAX = 100;

export const keyName = (key: number): string => `key-${key}`;

/** `number`: of the key. */
export type DrawnOperation = Operation & { readonly number: number };
export type OperationSource = ReturnType<typeof operationSource>;

/** Draws operations for all connections of a run. `keys`: so many were written before. */
export function operationSource(
  { read, update, insert, scan }: Mix,
  distribution: Distribution,
  keys: number,
  random: () => number,
) {
  // In the names of inserted keys: what another run inserted is not there yet for this one.
  const tag = Math.floor(random() * 2 ** 32).toString(36);
  // Keys below it are written: only those are read. An insert that failed counts as well, as in YCSB, or nothing newer
  // would ever be read.
  let written = keys;
  let nextInsert = keys;
  const insertedEarly = new Set<number>();
  const choose: KeyChooser = {
    uniform: () => uniform(keys, random),
    zipfian: () => scrambledZipfian(keys, random),
    latest: () => latest(() => written, random),
  }[distribution]();
  // As in YCSB, a hash decides where an inserted key sorts: just after one of the first keys.
  const nameOf = (number: number): string =>
    number < keys ? keyName(number) : `${keyName(hash(number) % keys)}-${tag}-${number}`;
  const nextKind = (): OperationKind => {
    const u = random();
    if (u < read) return 'read';
    if (u < read + update) return 'update';
    if (u < read + update + insert) return 'insert';
    return u < read + update + insert + scan ? 'scan' : 'read-modify-write';
  };
  return {
    next(): DrawnOperation {
      const kind = nextKind();
      const number = kind === 'insert' ? nextInsert++ : choose();
      const limit = kind === 'scan' ? 1 + Math.floor(random() * SCAN_KEYS_MAX) : undefined;
      return { kind, number, limit, key: nameOf(number) };
    },
    /** To be said of each operation when it ended, however it did. */
    ended({ kind, number }: DrawnOperation): void {
      if (kind !== 'insert') return;
      insertedEarly.add(number);
      while (insertedEarly.delete(written)) written++;
    },
  };
}
