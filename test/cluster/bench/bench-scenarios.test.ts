/** Runs each scenario for a moment, and looks for its rows. No figure is judged. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { Program } from '../../support/child-process.ts';

const FEW = '--keys 50 --warmup-requests 20 --connections 4';
const BRIEF = `${FEW} --seconds 0.5 --repetitions 1`;

/** A scenario that outlasts its test is killed, and its nodes with it: they would slow all later tests. */
function run(command: string) {
  const program = new Program('bench/run.js', command.split(' '));
  onTestFinished(() => void program.child.kill('SIGKILL'));
  return program.finish();
}

/** Each row is a pattern for the start of a line, and `figures` one for what follows. */
const SCENARIOS = [
  {
    command: `cache ${BRIEF}`,
    rows: ['HTTP', 'HTTP, ttl 2 s', 'Redis', 'Redis, ttl 2 s'],
    figures: / +[*\d,]+ +[\d.]+× +.* % +0 +[\d.,]+ +[\d.]+× +0$/,
  },
  { command: `changes ${BRIEF}`, rows: ['1', '100'], figures: /( +[*\d.,–]+( %)?){9} +0$/ },
  {
    command: `layers ${BRIEF}`,
    rows: ['sockets alone.*', 'node:http.*', 'the HTTP server over memory', 'the cluster, r=1', 'the cluster, r=2'],
    figures: /( +[*\d.,–]+){3}$/,
  },
  {
    command: `overload ${FEW} --seconds 1 --factor 2`,
    rows: ['half of it', '2 times as much', 'half of it, at once', 'closed loop'],
    figures: / +[\d,]+ /,
  },
];

describe('a scenario', { timeout: 120_000 }, () => {
  it.each(SCENARIOS)('prints its figures: $command', async ({ command, rows, figures }) => {
    const { code, stdout, stderr } = await run(command);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    for (const row of rows) expect(stdout.toString()).toMatch(new RegExp(`^${row}${figures.source}`, 'm'));
  });

  it('rejects an option that is not a number', async () => {
    const { code, stderr } = await run('layers --seconds few');
    expect(code).toBe(1);
    expect(stderr).toMatch(/--seconds.*Expected a number/);
  });
});
