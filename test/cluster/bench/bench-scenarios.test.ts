/** Runs scenarios for a moment, and checks the figures that do not depend on the machine's speed. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { BenchProgram } from './bench-program.ts';

const hasEtcd = spawnSync('etcd', ['--version']).status === 0;
const FEW = '--keys 50 --warmup-requests 20 --connections 4';
const BRIEF = `${FEW} --seconds 0.5 --repetitions 1`;

/** A scenario that outlasts its test is killed, and its nodes with it: they would slow all later tests. */
function run(command: string) {
  const program = new BenchProgram('bench/run.js', command.split(' '));
  onTestFinished(() => void program.child.kill('SIGKILL'));
  return program.finish();
}

/** Expects success. The result looks up the cells below a title of the printed table, in every such column. */
async function measure(command: string): Promise<(title: string) => readonly string[]> {
  const { code, stdout, stderr } = await run(command);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return columnsOf(`${stdout}`);
}

function columnsOf(table: string): (title: string) => readonly string[] {
  const lines = table.split('\n').map((line) => line.split(/ {2,}/));
  const [titles = [], ...rows] = lines.filter((cells) => cells.length > 3);
  return (title) => titles.flatMap((one, i) => (one === title ? rows.map((cells) => cells[i] ?? '') : []));
}

const zeros = (length: number): readonly string[] => Array(length).fill('0');

describe('a scenario', () => {
  it('changes: gets the event of every probe, with one reader and with a hundred', async () => {
    const column = await measure(`changes ${BRIEF}`);
    // A probe without an event is an error.
    expect(column('errors')).toEqual(zeros(3));
    expect(column('event p50 ms').map((cell) => /\d/.test(cell))).toEqual([false, true, true]);
  });

  it('twins: sends both clusters the same load, and gives their ratio an interval', async () => {
    const { stdout } = await run(`twins ${FEW} --seconds 0.2 --repetitions 2`);
    expect(`${stdout}`).toMatch(/sent by the built-in sessions.*× \([\d.,]+–[\d.,]+\) the rate of Quorate/s);
  });

  it.runIf(hasEtcd)('etcd: has a figure of both stores in every row', { timeout: 300_000 }, async () => {
    const { code, stdout, stderr } = await run(`etcd ${BRIEF} --warmup 1`);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(`${stdout}`.match(/^(.* per second|p99 .*?) +\d.*\).* +\d.*\)/gm)).toHaveLength(11);
    const generatorTimes = columnsOf(`${stdout}`)('client µs/op, Quorate / etcd');
    expect(generatorTimes).toEqual(Array(8).fill(expect.stringMatching(/^\d.* \/ \d/)));
    expect(`${stdout}`.match(/^(Quorate|etcd).* {2}(none|[\d.]+ %, for .* ms) /gm)).toHaveLength(5);
    // It has no other leader before its election timeout, which is longer than this freeze.
    expect(`${stdout}`).toMatch(/^etcd: the leader +[\d.]+ %, for /m);
  });

  it('rejects an option that is not a number', async () => {
    const { code, stderr } = await run('twins --seconds few');
    expect(code).toBe(1);
    expect(stderr).toMatch(/--seconds.*Expected a number/);
  });
});
