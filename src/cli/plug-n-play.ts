import { FatalError } from '../platform/contracts/errors.ts';
import { EXIT } from './exit-codes.ts';

/**
 * Yarn's Plug'n'Play replaces Node's functions for files by its own, which cannot flush a file to disk. Call this before
 * anything is stored. Errors: FatalError (2).
 */
export function rejectPlugNPlay(): void {
  if (process.versions.pnp === undefined) return;
  const remedy = 'set `nodeLinker: node-modules` in .yarnrc.yml, and run `yarn install`';
  throw new FatalError(`under Yarn's Plug'n'Play, files cannot be flushed to disk: ${remedy}`, EXIT.usage);
}
