/**
 * A preload (`node --import`) that kills its process with SIGKILL at a step of its work on a folder. A step ends when a
 * call of `node:fs` finds the folder changed since the call before, so changes by native code count too.
 *
 * - KILL_FOLDER: the folder
 * - KILL_STEP: the number of the step, from 1
 * - KILL_IGNORE: a pattern of paths in the folder whose changes are not steps
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';

const { KILL_FOLDER = '', KILL_STEP, KILL_IGNORE = '$^' } = process.env;
// Child processes inherit the preload, but not the steps.
delete process.env.KILL_STEP;
const ignored = new RegExp(KILL_IGNORE);
const { lstatSync, readdirSync } = fs;

function describe(path: string): string {
  if (ignored.test(path)) return '';
  const facts = lstatSync(path, { throwIfNoEntry: false });
  if (facts?.isDirectory()) return [path, ...readdirSync(path).map((name) => describe(join(path, name)))].join('');
  // A new log segment is filled with zeros by hundreds of calls.
  return path.endsWith('.new') ? path : `${path} ${facts?.size} ${facts?.mtimeMs}`;
}

let steps = 0;
let before = '';

function countStep(): void {
  let now: string;
  try {
    now = describe(KILL_FOLDER);
  } catch {
    // Another thread or process has just removed a folder. The next call sees the result.
    return;
  }
  if (now !== before && ++steps === Number(KILL_STEP)) process.kill(process.pid, 'SIGKILL');
  before = now;
}

function intercept(functions: object): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(functions))) {
    if (typeof value !== 'function' || !/^[a-z]/.test(name) || name === 'constructor') continue;
    const apply = (target: () => unknown, self: unknown, args: unknown[]): unknown => {
      countStep();
      return Reflect.apply(target, self, args);
    };
    Reflect.set(functions, name, new Proxy(value, { apply }));
  }
}

if (KILL_STEP !== undefined) {
  before = describe(KILL_FOLDER);
  const handle = await fs.promises.open(process.execPath);
  await handle.close();
  for (const functions of [fs, fs.promises, Object.getPrototypeOf(handle)]) intercept(functions);
  syncBuiltinESMExports();
}
