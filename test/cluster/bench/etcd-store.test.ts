/** The benchmark's requests to three real members of etcd. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { DEFAULT_LOAD } from '../../../bench/command/options.ts';
import { Runner } from '../../../bench/command/runner.ts';
import { openEtcd } from '../../../bench/etcd/etcd-subject.ts';
import { ETCD, openTransactions } from '../../../bench/stores/etcd.ts';
import { randomValues, type SessionOptions, type Store, wayOf } from '../../../bench/stores/store.ts';

const hasEtcd = spawnSync('etcd', ['--version']).status === 0;

const optionsFor = ({ reads, writes }: Store, nextValue = randomValues(10)): SessionOptions => ({
  read: wayOf(reads, 'quorum'),
  write: wayOf(writes, 'quorum'),
  nextValue,
  timeoutMs: 20_000,
});

function withEtcd(use: (address: string, runner: Runner) => Promise<void>): Promise<void> {
  const runner = new Runner(DEFAULT_LOAD, () => {});
  return runner.scope(async () => use((await (await openEtcd(runner, 'etcd'))('leader')).addresses()[0] ?? '', runner));
}

describe.runIf(hasEtcd)('etcd', () => {
  it('refuses a transaction with too many operations, and the failure names its status', () =>
    withEtcd(async (address) => {
      const keysOf = (size: string) => Array.from({ length: Number(size) }, (_, i) => `many-${i}`);
      const session = await openTransactions(address, optionsFor(ETCD), keysOf);
      const failures = [];
      for (const key of ['1001', '1000', '1001', '1']) failures.push(await session.run({ kind: 'update', key }));
      session.close();
      // 3 is INVALID_ARGUMENT.
      expect(failures).toEqual(['grpc-status 3', undefined, 'grpc-status 3', undefined]);
    }));
});
