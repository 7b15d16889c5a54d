import { readFileSync } from 'node:fs';

/** Positions in `/proc/PID/stat` after the program's name: proc_pid_stat(5). */
const [STATE, USER_TIME, SYSTEM_TIME] = [0, 11, 12];

/**
 * Returns a function that tells whether another process has used a processor since the previous call, or waits for one or for a disk. It always
 * returns true where the system has no `/proc`.
 */
export function activityOf(pid: number | undefined): () => boolean {
  let previous: string | undefined;
  return () => {
    const fields = statOf(pid);
    if (fields === undefined) return true;
    const times = `${fields[USER_TIME]} ${fields[SYSTEM_TIME]}`;
    const hasRun = previous !== undefined && times !== previous;
    previous = times;
    return hasRun || fields[STATE] === 'R' || fields[STATE] === 'D';
  };
}

function statOf(pid: number | undefined): readonly string[] | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The name, in parentheses, may contain anything.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  } catch {
    return undefined;
  }
}
