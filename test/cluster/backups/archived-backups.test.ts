/** `quorate restore` of backups that were archived: write-protected, cut short or damaged. Real processes. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
const place = (...names: string[]) => join(cluster.folder, ...names);
const stateFile = () => place('copied', 'state', 'state.mdb');
const RESTORES = [
  () => ['restore', place('n1.backup'), place('copied'), '--new-cluster', place('out', 'cluster')],
  () => ['restore', place('copied'), '--data', place('out', 'data', 'n2')],
];

/** Names, sizes and times of the last change. */
function filesOfCopy(): readonly unknown[] {
  return readdirSync(place('copied'), { recursive: true, encoding: 'utf8' }).map((name) => {
    const { size, mtimeMs } = statSync(place('copied', name));
    return { name, size, mtimeMs };
  });
}

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  await cluster.start();
  for (let i = 0; i < 100; i++)
    await send(cluster.httpPort('n1'), `/v1/kv/b/k${i}?w=all`, { method: 'PUT', body: 'v'.repeat(100 * i) });
  for (const id of ['n1', 'n2'])
    await cluster.run(['backup', place(`${id}.backup`), '--url', cluster.url(id)]).finish();
  await cluster.kill();
});
beforeEach(() => {
  for (const name of ['copied', 'out']) rmSync(place(name), { recursive: true, force: true });
  cpSync(place('n2.backup'), place('copied'), { recursive: true });
});
afterAll(() => cluster.remove());

it('restores a write-protected backup, and changes nothing in its folder', () => {
  rmSync(`${stateFile()}-lock`, { force: true });
  const before = filesOfCopy();
  execFileSync('chmod', ['-R', 'a-w', place('copied')]);
  // Root may write to any file, unless it gives up that capability.
  const asUser = process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override'] : [];
  const [program = '', ...args] = [...asUser, process.execPath, 'dist/src/main.js'];
  const results = RESTORES.map((restore) => spawnSync(program, [...args, ...restore()], { encoding: 'utf8' }));
  execFileSync('chmod', ['-R', 'u+w', place('copied')]);
  for (const result of results) expect(result).toMatchObject({ status: 0, stderr: '' });
  expect(filesOfCopy()).toEqual(before);
});

function flipped(bytes: Buffer, at: number, bits = 1): Buffer {
  bytes.writeUInt8(bytes.readUInt8(at) ^ bits, at);
  return bytes;
}

/** The number of the transaction in the older of the two meta pages. */
const olderTransactionAt = (bytes: Buffer) => (bytes.readUInt32LE(152) < bytes.readUInt32LE(4096 + 152) ? 152 : 4248);

it.each<[string, (bytes: Buffer) => Buffer]>([
  ['no bytes', (bytes) => bytes.subarray(0, 0)],
  ['only its first half', (bytes) => bytes.subarray(0, bytes.length >> 1)],
  ['zeros in its second half', (bytes) => bytes.fill(0, bytes.length >> 1)],
  ['a flipped bit in a value', (bytes) => flipped(bytes, bytes.indexOf('v'.repeat(9000)) + 100)],
  ['a header that prefers an earlier state', (bytes) => flipped(bytes, olderTransactionAt(bytes) + 1)],
])('names a backup with %s, and leaves nothing behind', async (_, damage) => {
  writeFileSync(stateFile(), damage(readFileSync(stateFile())));
  const before = filesOfCopy();
  for (const restore of RESTORES) {
    const result = await cluster.run(restore()).finish();
    expect(result).toMatchObject({ code: 1, stderr: expect.stringMatching(/^quorate: .*copied is damaged: .*\n$/) });
    expect(existsSync(place('out'))).toBe(false);
  }
  expect(filesOfCopy()).toEqual(before);
});
