import { expect, it, onTestFinished } from 'vitest';
import { testServer } from '../stores/test-server.ts';
import { listeningPids } from './listening-pids.ts';

it.runIf(process.platform === 'linux')('finds the processes of all members, or none', async () => {
  const { address, close } = await testServer(() => {});
  onTestFinished(close);
  expect(listeningPids('node', [address])).toEqual([process.pid]);
  expect(listeningPids('etcd', [address])).toEqual([]);
  expect(listeningPids('node', [address, 'http://127.0.0.1:0'])).toEqual([]);
  expect(listeningPids('node', [address.replace('127.0.0.1', 'elsewhere')])).toEqual([]);
});
