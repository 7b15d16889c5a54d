/** The clock of the machine that runs a command does not decide what has expired. Real processes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { withClockAhead } from '../support/wrong-clock.ts';

let url: string;
let client: QuorateClient;
beforeAll(async () => {
  url = (await sharedCluster()).url('n1');
  client = new QuorateClient([url]);
});

const inHours = (hours: number): string => new Date(Date.now() + hours * 3_600_000).toISOString();

it.each([-2, 2])('load keeps a live key and stores a valid line, with a clock %i hours ahead', async (hours) => {
  const bucket = `clock${hours}`;
  await client.put(bucket, 'renewed', 'now');
  const lines = [
    { key: 'renewed', value: 'then', expires: inHours(-1) },
    { key: 'valid', value: 'then', expires: inHours(1) },
  ];
  const input = lines.map((line) => JSON.stringify(line)).join('\n');
  const { stdout } = await withClockAhead(hours, () => quorate(['load', bucket, '--url', url], input));
  expect(String(stdout)).toBe(`${bucket}: 1 key loaded, 1 expired\n`);
  const values: string[] = [];
  for await (const { siblings } of client.entries(bucket)) values.push(...siblings.map((one) => one.text()));
  expect(values).toEqual(['now', 'then']);
});

it('dump --from has the values that were live at the time of the backup', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-clock-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await client.put('clock-dumped', 'lease', 'held', { ttl: '1h', w: 'all' });
  expect((await quorate(['backup', folder, '--url', url])).code).toBe(0);
  const { stdout } = await withClockAhead(2, () => quorate(['dump', 'clock-dumped', '--from', folder]));
  expect(JSON.parse(String(stdout))).toMatchObject({ key: 'lease' });
});
