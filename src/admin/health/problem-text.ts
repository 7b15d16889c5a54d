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

export function formatDuration(ms: number): string {
  const seconds = ms / 1000;
  if (seconds < 0.095) return `${Math.round(ms)} ms`;
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`;
}
