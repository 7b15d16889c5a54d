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
      peer: [],
      part: ['main', 'open-loop'],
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
    expect((await refusal('--quick', '--full')).message).toContain("'--quick' cannot be used with option '--full'");
  });

  it('keep at most as many copies as there are nodes', async () => {
    expect(await parsed('--nodes', '1')).toMatchObject({ nodes: 1, n: 1 });
    expect((await refusal('--nodes', '3', '--n', '4')).message).toContain('--n 4 is more than --nodes 3');
  });

  it('ask in an order of their own, each part once', async () => {
    const { part } = await parsed('--part', 'costs', '--part', 'ycsb', '--part', 'main', '--part', 'ycsb');
    expect(part).toEqual(['main', 'ycsb', 'costs']);
  });

  it('leave out of everything what a running cluster cannot be asked', async () => {
    const url = ['--url', 'http://127.0.0.1:8081', '--url', 'http://127.0.0.1:8082/'];
    const { url: urls, part } = await parsed('--full', ...url);
    expect(urls).toEqual(['http://127.0.0.1:8081', 'http://127.0.0.1:8082']);
    expect(part).toEqual(['main', 'open-loop', 'connections', 'ycsb', 'matrix', 'values']);
    expect((await refusal('--part', 'outage', ...url)).message).toContain('outage starts nodes of its own');
  });

  it('do not leave out in silence what was asked for and cannot be', async () => {
    expect((await refusal('--part', 'outage', '--nodes', '2')).message).toContain('needs --nodes 3 or more');
    expect((await parsed('--full', '--nodes', '2')).part).not.toContain('outage');
  });

  it.each([
    ['--nodes 3', 'autocannon'],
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

  it('name peers', async () => {
    const { peer } = await parsed('--peer', 'etcd=http://a:1,http://b:2', '--peer', 'redis=c:3');
    expect(peer.map(({ store, addresses }) => [store.name, addresses])).toEqual([
      ['etcd', ['http://a:1', 'http://b:2']],
      ['redis', ['redis://c:3']],
    ]);
  });

  it.each([
    ['--url http://a:1 --nodes 5', '--nodes is ignored with --url'],
    ['--sizes 3', '--sizes is ignored without --part nodes'],
    ['--quick --rate 9', '--rate is ignored without --part open-loop'],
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
    [['--part', 'speed'], '--part speed: there are main, open-loop'],
    [['--url', 'https://a/b'], 'Expected http://host:port'],
    [['--peer', 'riak=http://a:1'], 'expected etcd=, consul= or redis='],
    [['--durability', 'none'], 'Allowed choices are flush, os'],
    [['--r', '4'], '--r 4: expected at most 3'],
    [['--w', '0'], 'Expected a number of replicas'],
    [['--w', 'one', '--conflict', 'linearizable'], '--w one: expected at least 2'],
    [['--reads', '101'], 'from 0 to 100'],
    [['--workload', 'g'], 'from a to f'],
    [['--workload', 'a', '--reads', '5'], 'cannot be used with'],
    [['--r', '1', '--part', 'ycsb'], 'cannot be used with'],
    [['--workload', 'e', '--peer', 'redis=a:1'], '--peer redis cannot do'],
    [['--workload', 'timeline', '--peer', 'etcd=http://a:1'], 'needs partition keys, which --peer etcd lacks'],
    [['--workload', 'timeline', '--keys', '19'], 'expected --keys 20 or more'],
    [['--workload', 'timeline', '--value', '32769'], 'expected --value 32768 or less'],
    [['--sizes', '9,12,16'], 'at most 32 nodes'],
    [['fast'], 'too many arguments'],
  ])('%j are refused', async (args, message) => {
    const error = await refusal(...args);
    expect(error.message).toContain(message);
  });
});

it('explains "closed loop" and "sessions" in its help', () => {
  let help = '';
  benchCommand(async () => {})
    .configureOutput({
      writeOut: (text) => {
        help += text;
      },
    })
    .outputHelp();
  expect(help).toMatch(/Closed loop: each connection.*Sessions: the benchmark.*Options:/s);
});
