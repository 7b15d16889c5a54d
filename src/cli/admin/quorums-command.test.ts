import { afterEach, expect, it } from 'vitest';
import { CannedServer } from '../../../test/support/canned-server.ts';
import { quorate } from '../../../test/support/command-line.ts';

const row = (r: number, w: number, probability: number) => ({
  ...{ r, w, read: { p50Ms: 0.061, p99Ms: 12.4 }, write: { p50Ms: 4.5, p99Ms: 30 } },
  survives: { reads: 2 - r, writes: 2 - w },
  stale: [0, 100].map((afterMs) => ({ afterMs, probability: afterMs === 0 ? probability : 0, writtenBack: 0 })),
});
const KNOWN = {
  ...{ node: 'n1', n: 2, model: 'store', samples: 900, runs: 20_000, waitsFor: [] },
  rows: [row(1, 1, 0.0312), row(1, 2, 0)],
};

let server: CannedServer | undefined;
afterEach(() => server?.stop());

async function against(view: object, ...args: readonly string[]) {
  const canned = await CannedServer.start(() => ({ status: 200, body: JSON.stringify(view) }));
  server = canned;
  const { code, stdout, stderr } = await quorate(['quorums', ...args, '--url', canned.address]);
  return { code, stderr, text: stdout.toString(), asked: canned.requests.map(({ target }) => target) };
}

it('shows a row for each r and w', async () => {
  const { code, text, asked } = await against(KNOWN);
  expect({ code, asked }).toEqual({ code: 0, asked: ['/v1/cluster/quorums'] });
  expect(text.split('\n')).toEqual([
    'R  W  READ MS  99 %  WRITE MS  99 %  MAY LOSE  STALE AFTER 0 MS  100 MS',
    '1  1  0.06     12    4.50      30    1         3 %               < 0.005 %',
    '1  2  0.06     12    4.50      30    0         0                 0',
    'from 900 latencies of this cluster',
    '',
  ]);
});

it('recommends strict quorums where the cluster needs them', async () => {
  const best = { r: 1, w: 2, sloppy: false };
  const rows = [{ ...row(1, 2, 0), ...best }];
  const { text } = await against({ ...KNOWN, rows, aim: { stale: 0 }, best }, '--stale', '0');
  expect(text).toMatch(/ --sloppy false`\ncheapest that meets that: r=1 w=2 sloppy=false\n$/);
});

it('sends the aim, and names the setting that meets it', async () => {
  const aim = ['--stale', '0.001', '--after', '10ms', '--reads', '0.5ms', '--survives', '0'];
  const { text, asked } = await against({ ...KNOWN, aim: { stale: 0.001 }, best: { r: 1, w: 2 } }, ...aim);
  expect(asked).toEqual(['/v1/cluster/quorums?stale=0.001&after=10ms&reads=0.5ms&survives=0']);
  expect(text).toMatch(/\ncheapest that meets that: r=1 w=2\n$/);
  server?.stop();
  expect((await against({ ...KNOWN, aim: { stale: 0 }, best: null }, '--stale', '0')).text).toMatch(
    /no setting meets that\n$/,
  );
});

it('says what is missing while too little is known', async () => {
  const idle = { ...KNOWN, rows: [], runs: 0, waitsFor: ['writes from n1 to n2: 12 of 100 measured'] };
  expect((await against(idle)).text).toBe(
    'predictions need a few hundred recent writes and reads. Still missing:\n  writes from n1 to n2: 12 of 100 measured\n' +
      'to measure each r and w now, run `quorate bench quorums`; with `--url URL` it loads this cluster\n',
  );
});

it('refuses a mistyped aim before it asks', async () => {
  const { code, stderr, asked } = await against(KNOWN, '--stale', '5%');
  expect({ code, asked }).toEqual({ code: 2, asked: [] });
  expect(stderr).toContain('Expected a probability 0..1');
});
