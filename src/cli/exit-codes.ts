/** Exit codes of the process. They are stable, because scripts depend on them. */
export const EXIT = {
  ok: 0,
  error: 1,
  /** Invalid usage or configuration. Nothing was attempted. */
  usage: 2,
  notFound: 3,
  siblings: 4,
  quorumNotMet: 5,
  /** The condition of a write (compare-and-set) does not hold. */
  unmet: 6,
  /** Clients are served, but an operator should act. */
  degraded: 7,
  unreachable: 8,
  /** A backup lacks data: `backup` has kept it, and `restore` has refused it. */
  incomplete: 9,
  /** A bug in this program (EX_SOFTWARE of sysexits). The process exited immediately, as after a crash. */
  bug: 70,
} as const;

export type ExitWith = <Args extends unknown[]>(
  command: (...args: Args) => number | Promise<number>,
) => (...args: Args) => Promise<void>;
