import { lstatSync } from 'node:fs';

export const DEFAULT_FILE = 'cluster.yaml';

/** A broken symbolic link counts as a file, and is reported: its owner does not want another cluster instead. */
export const hasDefaultFile = (): boolean => lstatSync(DEFAULT_FILE, { throwIfNoEntry: false }) !== undefined;
