import type { StateTable } from '../../src/storage/devices.ts';

/** Counts the bytes of the values that are read from the tables from now on. */
export function countReadBytes(...tables: readonly StateTable[]): { bytes: number } {
  const read = { bytes: 0 };
  for (const table of tables) {
    const [get, range] = [table.get.bind(table), table.range.bind(table)];
    table.get = (key) => {
      const value = get(key);
      read.bytes += value?.length ?? 0;
      return value;
    };
    table.range = function* (...bounds) {
      for (const entry of range(...bounds)) {
        read.bytes += entry.value.length;
        yield entry;
      }
    };
  }
  return read;
}
