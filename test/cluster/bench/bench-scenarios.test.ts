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
  it('cache: finds every value that does not expire, and no request to either bucket fails', async () => {
    const column = await measure(`cache ${BRIEF}`);
    expect(column('errors')).toEqual(zeros(8));
    const lasting = column('hits').filter((_, row) => !column('cache')[row]?.includes('ttl'));
    expect(lasting).toEqual(['100 %', '100 %']);
  });

  it('changes: gets the event of every probe, with one reader and with a hundred', async () => {
    const column = await measure(`changes ${BRIEF}`);
    // A probe without an event is an error.
    expect(column('errors')).toEqual(zeros(3));
    expect(column('event p50 ms').map((cell) => /\d/.test(cell))).toEqual([false, true, true]);
  });

  it('layers: no GET fails at any layer', async () => {
    // The command exits with 1 if one does.
    const column = await measure(`layers ${BRIEF}`);
    expect(column('ops/s')).toHaveLength(5);
  });

  it('overload: writes fail only with 429, and a greedy client runs beside a modest one', async () => {
    const parts = '--part capacity --part alone --part batches';
    const { code, stdout, stderr } = await run(`overload ${FEW} --seconds 1 --factor 2 ${parts}`);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const [, capacity = '', greedy = ''] = `${stdout}`.split('\n\n');
    expect(columnsOf(capacity)('other errors/s')).toEqual(zeros(4));
    expect(capacity).toMatch(/At 2 times the capacity, [\d,]+ % of the capacity was served within 5,000 ms/);
    const column = columnsOf(greedy);
    expect(column('modest errors')[0]).toBe('0');
    expect(column('greedy requests/s')).toEqual(['', expect.stringMatching(/^\d/)]);
    // Timeouts depend on the machine. A client error would be the benchmark's own mistake.
    expect([...column('modest errors'), ...column('greedy other errors')].join()).not.toMatch(/\b4(00|04|13|15):/);
  });

  it('twins: sends both clusters the same load, and gives their ratio an interval', async () => {
    const { stdout } = await run(`twins ${FEW} --seconds 0.2 --repetitions 2`);
    expect(`${stdout}`).toMatch(/sent by the built-in sessions.*× \([\d.,]+–[\d.,]+\) the rate of Quorate/s);
  });

  it.runIf(hasEtcd)('etcd: has a figure of both stores in every row', { timeout: 300_000 }, async () => {
    const { code, stdout, stderr } = await run(`etcd ${BRIEF} --warmup 1 --greedy listings`);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(`${stdout}`.match(/^(.* per second|p99 .*?) +\d.*\).* +\d.*\)/gm)).toHaveLength(9);
    const generatorTimes = columnsOf(`${stdout}`)('client µs/op, Quorate / etcd');
    expect(generatorTimes).toEqual(Array(4).fill(expect.stringMatching(/^\d.* \/ \d/)));
  });

  it('rejects an option that is not a number', async () => {
    const { code, stderr } = await run('layers --seconds few');
    expect(code).toBe(1);
    expect(stderr).toMatch(/--seconds.*Expected a number/);
  });
});
