const DEADLINE_MS = 60_000;
const POLL_MS = 20;

interface Wait {
  /** Completes "waited until". Default: the source code of the condition. */
  readonly what?: string;
  readonly withinMs?: number;
}

/**
 * Polls until the condition returns something other than `false` or `undefined`, and resolves to that. Rejects at the
 * deadline, even if the condition hangs, and polls no more.
 */
export async function eventually<T>(
  condition: () => Promise<T | false | undefined>,
  { what = String(condition), withinMs = DEADLINE_MS }: Wait = {},
): Promise<T> {
  // Created here, so that its stack names the caller.
  const error = new Error(`waited ${withinMs} ms in vain until ${what}`);
  let timer: NodeJS.Timeout | undefined;
  const deadline = new Promise<never>((_, reject) => {
    timer = setTimeout(reject, withinMs, error);
  });
  try {
    for (;;) {
      const value = await Promise.race([condition(), deadline]);
      if (value !== undefined && value !== false) return value;
      await Promise.race([new Promise((resolve) => setTimeout(resolve, POLL_MS)), deadline]);
    }
  } finally {
    clearTimeout(timer);
  }
}
