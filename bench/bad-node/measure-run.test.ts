import { describe, expect, it } from 'vitest';
import { GET } from '../load/operations.ts';
import { obstacleTo } from './faults.ts';
import { measureRun } from './measure-run.ts';
import type { FaultName } from './report.ts';
import { aRun } from './report-builders.ts';
import type { Subject } from './subject.ts';

/** A store whose requests all succeed. `steps` has what was done to it. */
function aSubject() {
  const steps: string[] = [];
  const counts = [
    { messages: 100, hedges: 50 },
    { messages: 300, hedges: 54 },
  ];
  const note = async (step: string): Promise<void> => void steps.push(step);
  const subject: Subject = {
    setup: aRun().setup,
    version: '1',
    restS: 0,
    disk: { reason: 'no compiler' },
    links: { reason: 'not Linux' },
    newKinds: () => [{ name: 'GET', mix: GET, run: async () => undefined, close() {} }],
    signal: note,
    kill: () => note('kill'),
    restart: () => note('restart'),
    recover: () => note('recover'),
    hedging: async () => counts.shift(),
  };
  return { subject, steps };
}

async function measure(...faults: readonly FaultName[]) {
  const { subject, steps } = aSubject();
  const run = await measureRun(subject, { faults, ratePerS: 100, seconds: 0.1, warmupS: 0, nice: 19, say() {} });
  return { run, steps };
}

describe.concurrent('a run', { timeout: 60_000 }, () => {
  it('ends each fault and lets the cluster recover, but starts a killed node only as its return', async () => {
    const { run, steps } = await measure('freeze', 'kill', 'return');
    expect(steps).toEqual(['recover', 'SIGSTOP', 'SIGCONT', 'recover', 'recover', 'kill', 'restart']);
    expect(run.trials.map(({ servesAfterMs }) => servesAfterMs !== undefined)).toEqual([false, false, true]);
  });

  it('kills the node first if only its return is measured', async () => {
    const { run, steps } = await measure('return');
    expect(steps).toEqual(['recover', 'kill', 'restart']);
    expect(run.trials.map(({ fault }) => fault)).toEqual(['return']);
  });

  it('skips the faults that cannot be made, with the reason, and measures the calm cluster', async () => {
    const { run, steps } = await measure('slow-disk', 'loss-in');
    expect(steps).toEqual([]);
    expect(run).toMatchObject({ trials: [], hedgeShare: 0.02, calm: { kinds: [{ kind: 'GET', errors: {} }] } });
    expect(run.skipped).toEqual([
      { fault: 'slow-disk', reason: 'no compiler' },
      { fault: 'loss-in', reason: 'not Linux' },
    ]);
  });
});

it('can kill a node on Windows, but not freeze it', () => {
  const { subject } = aSubject();
  expect(obstacleTo('kill', subject, 'win32')).toBeUndefined();
  expect(obstacleTo('freeze', subject, 'win32')?.reason).toContain('POSIX');
});
