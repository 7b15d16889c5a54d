import { vi } from 'vitest';

/** Runs a command of this process with a clock that is so many hours ahead of those of the nodes. */
export async function withClockAhead<Result>(hours: number, run: () => Promise<Result>): Promise<Result> {
  const { now } = Date;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + hours * 3_600_000);
  try {
    return await run();
  } finally {
    clock.mockRestore();
  }
}
