import { CommanderError } from 'commander';
import { describe, expect, it } from 'vitest';
import { type BenchOptions, benchCommand } from './options.ts';

async function parsed(...args: readonly string[]): Promise<BenchOptions> {
  let found: BenchOptions | undefined;
  const command = benchCommand(async (options) => {
    found = options;
  });
  await command
    .exitOverride()
    .configureOutput({ writeErr: () => {} })
    .parseAsync(args, { from: 'user' });
  if (found === undefined) throw new Error('nothing was run');
  return found;
}

async function refusal(...args: readonly string[]): Promise<CommanderError> {
  const error: unknown = await parsed(...args).catch((reason: unknown) => reason);
  if (error instanceof CommanderError) return error;
  throw new Error(`${args} was taken`);
}

describe('the options of the benchmark', () => {
  it('ask little of a local cluster of three when there are none', async () => {
    expect(await parsed()).toMatchObject({
      url: [],
      part: ['main'],
      nodes: 3,
      n: 3,
      durability: 'flush',
      keys: 100_000,
      value: 100,
      connections: 64,
      repetitions: 3,
    });
  });

  it('are short with --quick, unless they are given', async () => {
    expect(await parsed('--quick')).toMatchObject({ part: ['main'], keys: 5000, seconds: 1, repetitions: 3 });
    expect(await parsed('--keys', '7', '--quick', '--part', 'ycsb')).toMatchObject({ part: ['ycsb'], keys: 7 });
  });

  it('keep at most as many copies as there are nodes', async () => {
    expect(await parsed('--nodes', '1')).toMatchObject({ nodes: 1, n: 1 });
    expect((await refusal('--nodes', '3', '--n', '4')).message).toContain('--n 4 is more than --nodes 3');
  });

  it('ask in an order of their own, each part once', async () => {
    const { part } = await parsed('--part', 'costs', '--part', 'ycsb', '--part', 'main', '--part', 'ycsb');
    expect(part).toEqual(['main', 'ycsb', 'costs']);
  });

  it('name all nodes of a running cluster', async () => {
    const { url } = await parsed('--url', 'http://127.0.0.1:8081', '--url', 'http://127.0.0.1:8082/');
    expect(url).toEqual(['http://127.0.0.1:8081', 'http://127.0.0.1:8082']);
  });

  it.each([
    ['--url http://a:1', 'sessions'],
    ['--generator autocannon --url http://a:1', 'autocannon'],
  ])('%s choose %s: only the sessions fail over', async (given, generator) => {
    expect((await parsed(...given.split(' '))).generator).toBe(generator);
  });

  it('name a cluster that takes only HTTPS', async () => {
    expect((await parsed('--url', 'https://a:8081/')).url).toEqual(['https://a:8081']);
  });

  it('describe one workload, which replaces the parts', async () => {
    expect(await parsed('--quick', '--r', '1', '--w', 'all')).toMatchObject({ part: ['workload'], r: 1, w: 'all' });
    expect(await parsed('--reads', '0')).toMatchObject({ part: ['workload'], reads: 0 });
    expect(await parsed('--workload', 'e')).toMatchObject({ workload: { name: 'YCSB E' } });
  });

  it.each([
    ['--url http://a:1 --nodes 5', '--nodes is ignored with --url'],
    ['--json a.json other', '--json is ignored before other: put it after that'],
  ])('%s get a warning', async (line, warning) => {
    const written: string[] = [];
    const command = benchCommand(async () => {}).configureOutput({ writeErr: (text) => written.push(text) });
    command.command('other');
    await command.parseAsync(line.split(' '), { from: 'user' });
    expect(written).toEqual([`warning: ${warning}\n`]);
  });

  it.each([
    [['--keys', '0'], 'from 1 to'],
    [['--seconds', '0'], 'Expected a number above 0'],
    [['--part', 'speed'], '--part speed: there are main, ycsb, costs'],
    [['--url', 'https://a/b'], 'Expected http://host:port'],
    [['--durability', 'none'], 'Allowed choices are flush, os'],
    [['--r', '4'], '--r 4: expected at most 3'],
    [['--w', '0'], 'Expected a number of replicas'],
    [['--w', 'one', '--conflict', 'linearizable'], '--w one: expected at least 2'],
    [['--reads', '101'], 'from 0 to 100'],
    [['--workload', 'g'], 'from a to f'],
    [['--workload', 'a', '--reads', '5'], 'cannot be used with'],
    [['--r', '1', '--part', 'ycsb'], 'cannot be used with'],
    [['--part', 'costs', '--url', 'http://a:1'], 'cannot be used with --url'],
  ])('%j are refused', async (args, message) => {
    const error = await refusal(...args);
    expect(error.message).toContain(message);
  });
});
