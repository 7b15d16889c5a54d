import { readdirSync, readFileSync } from 'node:fs';

/** Positions in `/proc/PID/stat` after the program's name: proc_pid_stat(5). */
const [STATE, USER_TIME, SYSTEM_TIME] = [0, 11, 12];

/**
 * Returns a function that tells whether another process has used a processor since the previous call, or any of its
 * threads waits for one or for a disk. It always returns true where the system has no `/proc`.
 */
export function activityOf(pid: number | undefined): () => boolean {
  let previous: string | undefined;
  return () => {
    const fields = statOf(`/proc/${pid}`);
    if (fields === undefined) return true;
    const times = `${fields[USER_TIME]} ${fields[SYSTEM_TIME]}`;
    const hasRun = previous !== undefined && times !== previous;
    previous = times;
    return hasRun || threadsOf(pid).some((thread) => /^[RD]$/.test(statOf(thread)?.[STATE] ?? ''));
  };
}

/** A process's times include all its threads, but its state is the main thread's, which may wait for another. */
function threadsOf(pid: number | undefined): readonly string[] {
  try {
    return readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}`);
  } catch {
    return [];
  }
}

function statOf(folder: string): readonly string[] | undefined {
  try {
    const stat = readFileSync(`${folder}/stat`, 'utf8');
    // The name, in parentheses, may contain anything.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  } catch {
    return undefined;
  }
}
