import { expect, it } from 'vitest';
import { Recorder } from './recorder.ts';

it('adds up its turns without the time between them, and keeps reads and writes apart', async () => {
  const times = [1000, 3000, 9000, 9500];
  const recorder = new Recorder(10, () => times.shift() ?? 0);
  await recorder.turn(async () => recorder.succeeded(1, 'scan'));
  await recorder.turn(async () => {
    recorder.succeeded(2, 'update');
    for (const why of ['503', 'timeout', '503']) recorder.failed(why);
  });
  recorder.serverCpuUs = 600;
  const sample = recorder.sample();
  expect(sample).toMatchObject({ seconds: 2.5, operationsPerS: 8, serverCpuUs: 30, errors: { '503': 2, timeout: 1 } });
  expect(sample).toMatchObject({ p50Ms: 1, maxMs: 2, reads: { p99Ms: 1 }, writes: { p50Ms: 2 } });
});

it('may have recorded nothing', () => {
  expect(new Recorder().sample()).toMatchObject({ operationsPerS: 0, p50Ms: 0, maxMs: 0, errors: {}, clientCpuUs: 0 });
});
