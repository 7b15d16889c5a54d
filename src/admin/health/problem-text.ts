import type { NodeId } from '../../core/ids.ts';

export interface Problem {
  readonly ids: readonly NodeId[];
  readonly problem: string;
  /** The effect on clients. `requests`: the effect on reads and writes, or empty to leave that out. */
  readonly effect: (requests: string) => string;
  readonly action: string;
}

/** Joins the effects that are not empty. */
export const joinEffects = (...effects: readonly string[]): string => effects.filter((one) => one !== '').join('; ');

export const capitalised = (text: string): string => `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`;
