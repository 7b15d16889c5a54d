import { quorate } from '../../support/command-line.ts';

/** Runs `quorate dump` for a bucket of JSON values without siblings. */
export async function dumpedValues<Value>(args: readonly string[]) {
  const { code, stdout, stderr } = await quorate(['dump', ...args]);
  const lines: readonly { key?: string; siblings?: readonly { value: string }[] }[] = stdout
    .toString()
    .split('\n')
    .flatMap((line) => (line === '' ? [] : JSON.parse(line)));
  const values = new Map<string, Value>();
  for (const { key, siblings = [] } of lines)
    for (const { value } of siblings) values.set(String(key), JSON.parse(value));
  return { code, stderr, values };
}
