import { afterEach, describe, expect, it } from 'vitest';
import { type CannedAnswer, CannedServer, problem } from '../../../test/support/canned-server.ts';
import { quorate } from '../../../test/support/command-line.ts';

let server: CannedServer | undefined;
afterEach(() => server?.stop());

const MILK = { dot: '1.2.3', contentType: 'text/plain', value: 'milk', lastModified: '2026', meta: {} };
const STREAM = [
  { cursor: 'c1', loaded: false },
  { reset: 3 },
  { key: 'a', part: 3, context: 'x', siblings: [MILK] },
  { key: 'b', part: 3, context: 'y', siblings: [] },
  { complete: 3 },
  { cursor: 'c2', loaded: true },
];
const KEYS = [
  { key: 'a', part: 3, context: 'x' },
  { key: 'b', part: 3, context: 'y', deleted: true },
];
const textOf = (lines: readonly object[]): string => lines.map((line) => `${JSON.stringify(line)}\n`).join('');

const documents = (text: string): readonly unknown[] =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

/** Runs `quorate changes carts` against a node that closes the feed after these lines, and refuses to resume it. */
async function changes(lines: readonly object[], ...args: readonly string[]) {
  const responses: CannedAnswer[] = [
    { status: 200, body: textOf(lines) },
    problem(403, 'forbidden', 'Forbidden', 'no more'),
  ];
  const canned = await CannedServer.start(() => responses.shift() ?? 'cut');
  server = canned;
  const { code, stdout, stderr } = await quorate(['changes', 'carts', ...args, '--url', canned.address]);
  return {
    code,
    text: stdout.toString(),
    stderr,
    asked: canned.requests.map(({ target, body }) => `${target} ${body}`),
  };
}

describe('quorate changes', () => {
  it('prints the lines as the node has sent them, and goes on after a break', async () => {
    const { code, text, stderr, asked } = await changes(STREAM, '--since', 'beginning', '--prefix', 'a/b');
    expect(documents(text)).toEqual(STREAM);
    expect(asked).toEqual([
      '/v1/changes/carts?prefix=a%2Fb&values=true {"since":"beginning"}',
      '/v1/changes/carts?prefix=a%2Fb&values=true {"since":"c2"}',
    ]);
    expect(stderr).toMatch(
      /^quorate: Feed broken: .*: continues as soon as a node responds\nquorate: Forbidden: no more/,
    );
    expect(code).toBe(1);
  });

  it('prints keys without values', async () => {
    const { text, asked } = await changes(KEYS, '--keys-only', '--since', 'c1');
    expect(documents(text)).toEqual(KEYS);
    expect(asked[0]).toBe('/v1/changes/carts?values=false {"since":"c1"}');
  });
});
