/** Rule no-late-writes for the commands of a pipeline, which wait for those before them. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { encoded, startRedis, TestClient } from '../../../../test/support/redis-server.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { PauseDetector } from '../../../replication/membership/failure-detection/heartbeats.ts';
import { AdmissionControl } from '../../serving/admission/admission-control.ts';
import { CommandGate } from './command-gate.ts';
import { Connection } from './connection.ts';

const TIMEOUT_MS = 2000;
const MINUTE_MS = 60_000;

let clock: ManualClock;
let store: MemoryNodeApi;
let client: TestClient;
let writes: () => readonly (readonly [key: string, timeoutMs: number])[];

beforeEach(async () => {
  clock = new ManualClock();
  store = new MemoryNodeApi();
  const pause = new PauseDetector(clock);
  const { server, port } = await startRedis(store, { requestTimeoutMs: TIMEOUT_MS }, { clock, pause });
  client = new TestClient(port);
  await client.ask('SET before v');
  const writeAll = vi.spyOn(store, 'writeAll');
  writes = () => writeAll.mock.calls.flat(2).map(({ key, timeoutMs }) => [key, timeoutMs]);
  return () => {
    client.close();
    return server.close();
  };
});

it('no write of a pipeline is begun after a pause that was longer than its timeout', async () => {
  clock.advance(TIMEOUT_MS + 1);
  const replies = await client.ask('SET a v', 'GET before', 'MSET b v c v', 'MULTI', 'SET d v', 'EXEC');
  expect(replies.match(/timed out before it began/g)).toHaveLength(3);
  expect(replies).toContain('$1\r\nv\r\n');
  expect(writes()).toEqual([]);
});

it.each(['RENAME list other', 'COPY list other', 'SUNIONSTORE list set', 'BLPOP list 1', 'FLUSHDB'])(
  '%s is not begun after such a pause either',
  async (command) => {
    await client.ask('RPUSH list item');
    clock.advance(TIMEOUT_MS + 1);
    expect(await client.ask(command)).toContain('timed out before it began');
    expect(await client.ask('LLEN list', 'EXISTS other')).toBe(':1\r\n:0\r\n');
  },
);

it('a shorter pause is taken from the timeout of each write', async () => {
  clock.advance(1500);
  await client.ask('SET a v', 'SET b v');
  expect(writes()).toEqual([
    ['a', TIMEOUT_MS - 1500],
    ['b', TIMEOUT_MS - 1500],
  ]);
});

it('a move that has begun just in time is not left half done', async () => {
  const write = store.write.bind(store);
  vi.spyOn(store, 'write').mockImplementation((request) => {
    clock.advance(20);
    return write(request);
  });
  clock.advance(TIMEOUT_MS - 10);
  expect(await client.ask('RENAME before after', 'EXISTS before')).toBe('+OK\r\n:0\r\n');
});

it('commands that wait for the text of a script keep their age, although newer ones arrive', async () => {
  let release = () => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  const get = store.get.bind(store);
  vi.spyOn(store, 'get').mockImplementationOnce((request) => held.then(() => get(request)));
  const defer = vi.spyOn(CommandGate.prototype, 'defer');
  onTestFinished(() => defer.mockRestore());
  clock.advance(TIMEOUT_MS + 1);
  const replies = client.ask('GET before', `EVALSHA ${'0'.repeat(40)} 0`, 'SET a v', 'FLUSHDB');
  await vi.waitFor(() => expect(defer).toHaveBeenCalledTimes(3));
  client.socket.write('PING\r\n');
  await vi.waitFor(() => expect(defer).toHaveBeenCalledTimes(4));
  release();
  expect((await replies).match(/timed out before it began/g)).toHaveLength(2);
  expect(writes()).toEqual([]);
});

it('a write is not begun once it has waited for a minute behind commands that failed', async () => {
  vi.spyOn(store, 'get').mockImplementation(async () => {
    clock.advance(MINUTE_MS);
    throw new StoreError('deadline-exceeded', 'no owner has replied');
  });
  const replies = await client.ask('GET slow', 'SET a v', 'FLUSHDB', 'SET b v');
  expect(replies.match(/timed out before it began/g)).toHaveLength(3);
  expect(writes()).toEqual([]);
});

it('a write has its whole timeout after any wait behind commands that succeeded', async () => {
  const get = store.get.bind(store);
  vi.spyOn(store, 'get').mockImplementation((request) => {
    clock.advance(MINUTE_MS);
    return get(request);
  });
  await client.ask('GET slow', 'SET a v');
  expect(writes()).toEqual([['a', TIMEOUT_MS]]);
});

it('a write is not begun if its client has left during a long wait for admission', async () => {
  const schedule = vi.spyOn(AdmissionControl.prototype, 'schedule').mockImplementation(() => {});
  onTestFinished(() => schedule.mockRestore());
  client.socket.write(encoded('SET a v'));
  await vi.waitFor(() => expect(schedule).toHaveBeenCalled());
  const end = vi.spyOn(Connection.prototype, 'end');
  onTestFinished(() => end.mockRestore());
  client.socket.end();
  await vi.waitFor(() => expect(end).toHaveBeenCalled());
  clock.advance(TIMEOUT_MS + 1);
  schedule.mock.calls[0]?.[1].start({ release() {}, keepShare() {}, end() {} });
  await vi.waitFor(() => expect(client.isClosed).toBe(true));
  expect(writes()).toEqual([]);
});
