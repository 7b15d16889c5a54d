const YOUNG_GENERATION = 'semi-space-size';

/**
 * The Node.js flags for a process that runs a node. They enlarge V8's young generation, unless the user has set its
 * size. With the default size, it is collected so often during batches that many live objects are copied, which takes a
 * quarter of the processor time.
 */
export function nodeFlags({ execArgv, env }: Pick<NodeJS.Process, 'execArgv' | 'env'>): readonly string[] {
  const isSet = [...execArgv, env.NODE_OPTIONS ?? ''].some((text) =>
    text.replaceAll('_', '-').includes(YOUNG_GENERATION),
  );
  return isSet ? execArgv : [...execArgv, `--max-${YOUNG_GENERATION}=64`];
}

/** Defaults for the environment of such a process. Half of Node's threads read keys that are not in memory. */
export const NODE_DEFAULTS = { UV_THREADPOOL_SIZE: '16' } as const;
