import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { lockFolder } from '../../../src/storage/folder-lock.ts';
import type { StubBehaviour } from '../../programs/stub-nodes.ts';
import { Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-start-'));
const programs: Program[] = [];
afterEach(async () => {
  for (const { child } of programs.splice(0)) if (child.kill('SIGKILL')) await once(child, 'exit');
});
afterAll(() => rmSync(folder, { recursive: true }));

/** A cluster file with the nodes `ids`. The stubs never open their ports. */
function clusterFile(ids: readonly string[], timeouts: object = {}): string {
  const nodes = ids.map((id, index) => ({ id, host: '127.0.0.1', http: 8081 + index, rpc: 9081 + index, data: id }));
  const path = join(folder, `${ids.join('-')}-${programs.length}.yaml`);
  writeFileSync(path, JSON.stringify({ cluster: 'demo', replication: { n: 1 }, nodes, timeouts }));
  return path;
}

type Behaviours = Readonly<Record<string, StubBehaviour>>;

function start(
  args: readonly string[],
  behaviours: Behaviours = {},
  cwd?: string,
  more: Readonly<Record<string, string>> = {},
): Program {
  const env = { STUB_NODES: JSON.stringify(behaviours), ...more };
  const program = new Program('test/programs/stub-nodes.js', ['start', ...args], env, cwd);
  programs.push(program);
  return program;
}

/** A supervisor whose nodes `ids` are all running. */
async function supervisor(
  ids: readonly string[],
  behaviours: Behaviours = {},
  timeouts: object = {},
): Promise<Program> {
  const program = start(['--config', clusterFile(ids, timeouts)], behaviours);
  for (const id of ids) await program.until(new RegExp(`ready ${id} `));
  return program;
}

/** The process id of a node that has started. */
async function pidOf(program: Program, id: string): Promise<number> {
  const [, pid] = await program.until(new RegExp(`ready ${id} pid (\\d+)`));
  return Number(pid);
}

const RELOAD_SIGNALS = ['SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const;

describe('start --node', () => {
  it.each(['SIGTERM', 'SIGINT'] as const)('drains on %s and ends with 0', async (signal) => {
    const program = start(['--config', clusterFile(['n1', 'n2']), '--node', 'n2']);
    await program.until(/ready n2 /);
    program.child.kill(signal);
    const { code, stdout, stderr } = await program.ended();
    expect({ code, stdout: stdout.toString() }).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/drained n2\n$/),
    });
    expect(stderr).toContain(`quorate: n2: stopping (${signal})`);
  });

  it('ignores reload signals without a terminal', async () => {
    const program = start(['--config', clusterFile(['n1']), '--node', 'n1']);
    await program.until(/ready n1 /);
    for (const signal of [...RELOAD_SIGNALS, 'SIGTERM'] as const) program.child.kill(signal);
    expect(await program.ended()).toMatchObject({ code: 0, stderr: 'quorate: n1: stopping (SIGTERM)\n' });
  });

  it.runIf(spawnSync('script', ['--version']).status === 0).each([
    ['drains on SIGHUP in a terminal', 'env -u _', 'SIGHUP'],
    ['ignores SIGHUP in a terminal where nohup started it', 'env _=/usr/bin/nohup', 'SIGTERM'],
  ])('%s', async (_, prefix, reason) => {
    const node = `'${process.execPath}' dist/test/programs/stub-nodes.js`;
    const command = `exec ${prefix} ${node} start --config '${clusterFile(['n1'])}' --node n1`;
    const terminal = spawn('script', ['-qec', command, '/dev/null']);
    let output = '';
    terminal.stdout.on('data', (chunk) => {
      output += chunk;
    });
    await expect.poll(() => output, { timeout: 20_000 }).toMatch(/ready n1 pid \d+ /);
    for (const signal of new Set(['SIGHUP', reason])) process.kill(Number(/pid (\d+)/.exec(output)?.[1]), signal);
    expect(await once(terminal, 'close')).toEqual([0, null]);
    expect(output).toContain(`n1: stopping (${reason})`);
  });

  it('gives notice of its stop where a process manager opens a channel to it, as pm2 does', async () => {
    const args = ['start', '--config', clusterFile(['n1']), '--node', 'n1'];
    // The variable may have been inherited from another supervisor, and does not identify the process manager.
    const program = new Program('test/programs/stub-nodes.js', args, { QUORATE_SUPERVISOR: '1' }, '.', true);
    programs.push(program);
    await program.until(/ready n1 .* notice 2000 /m);
    program.child.kill('SIGINT');
    const { code, stderr } = await program.ended();
    expect({ code, stderr }).toEqual({ code: 0, stderr: 'quorate: n1: stopping (SIGINT)\n' });
  });

  it('takes the same signal twice in a row for one request', async () => {
    const program = start(['--config', clusterFile(['n1']), '--node', 'n1']);
    await program.until(/ready n1 /);
    program.child.kill('SIGINT');
    program.child.kill('SIGTERM');
    expect((await program.ended()).code).toBe(0);
  });

  it('ends at once with 1 on a second signal', async () => {
    const program = start(['--config', clusterFile(['n1']), '--node', 'n1'], { n1: 'stuck' });
    await program.until(/ready n1 /);
    const again = setInterval(() => program.child.kill('SIGTERM'), 200);
    const { code, stderr } = await program.ended();
    clearInterval(again);
    expect(code).toBe(1);
    expect(stderr).toContain('quorate: n1: stopped by a second signal');
  });

  it('ends with 1 when draining overruns its limit', async () => {
    const program = start(['--config', clusterFile(['n1'], { drain: '1ms' }), '--node', 'n1'], { n1: 'stuck' });
    await program.until(/ready n1 /);
    program.child.kill('SIGTERM');
    const { code, stderr } = await program.ended();
    expect(code).toBe(1);
    expect(stderr).toContain('quorate: n1: not stopped within 2001 ms');
  });

  it('of a node that cannot start: its message and its exit code', async () => {
    const { code, stderr } = await start(['--config', clusterFile(['n1']), '--node', 'n1'], { n1: 'fatal' }).ended();
    expect({ code, stderr }).toEqual({ code: 2, stderr: 'quorate: n1: the data folder is of another cluster\n' });
  });

  it('a fatal error that nobody awaits ends the process with its exit code', async () => {
    const { code, stderr } = await start(['--config', clusterFile(['n1']), '--node', 'n1'], { n1: 'rejects' }).ended();
    expect({ code, stderr }).toEqual({ code: 3, stderr: 'quorate: n1: the disk failed\n' });
  });

  it('a broken invariant ends the process at once with 70 and says where', async () => {
    const { code, stderr } = await start(['--config', clusterFile(['n1']), '--node', 'n1'], { n1: 'broken' }).ended();
    expect(code).toBe(70);
    expect(stderr).toMatch(/n1 has a broken invariant\n +at /);
  });

  it('of a node that the file does not have: exit code 2', async () => {
    const { code, stderr } = await start(['--config', clusterFile(['n1', 'n2']), '--node', 'n7']).ended();
    expect({ code, stderr }).toEqual({ code: 2, stderr: 'quorate: no node n7 in the configuration: it has n1, n2\n' });
  });
});

describe('start without --node', () => {
  it.each(['SIGTERM', 'SIGINT'] as const)(
    'runs every node of the file; %s drains all and ends with 0',
    async (signal) => {
      const program = await supervisor(['n1', 'n2', 'n3']);
      // The only process that it names is the one to stop.
      const [stop, redis, ...more] = program.stderr.split('\n');
      expect(stop).toBe(`quorate: stop with Ctrl-C or \`kill ${program.child.pid}\``);
      expect(redis).toMatch(/^quorate: Redis clients can use redis:\/\/\S+:\d+$/);
      expect(more).toEqual(['']);
      program.child.kill(signal);
      const { code, stdout } = await program.ended();
      expect(code).toBe(0);
      const lines = stdout.toString().trim().split('\n');
      expect(lines.filter((line) => line.startsWith('drained')).sort()).toEqual([
        'drained n1',
        'drained n2',
        'drained n3',
      ]);
      // Only the output of the nodes themselves is on stdout.
      expect(lines.filter((line) => !/^(ready|drained) n[123]/.test(line))).toEqual([]);
    },
  );

  it('neither restarts a node that dies nor stops the others, and ends with 1', async () => {
    const program = await supervisor(['n1', 'n2']);
    process.kill(await pidOf(program, 'n1'), 'SIGKILL');
    await program.until(/n1 was ended by SIGKILL/);
    process.kill(await pidOf(program, 'n2'), 0);
    program.child.kill('SIGTERM');
    const { code, stdout } = await program.ended();
    expect(code).toBe(1);
    expect(stdout.toString().match(/ready n1/g)).toHaveLength(1);
    expect(stdout.toString()).toContain('drained n2');
  });

  it('ends with 1 once every node has ended without having been told to', async () => {
    const { code, stderr } = await start(['--config', clusterFile(['n1', 'n2'])], {
      n1: 'fatal',
      n2: 'broken',
    }).ended();
    expect(code).toBe(1);
    expect(stderr).toMatch(
      /quorate: n1 ended with exit code 2; once the cause above is fixed, `.* --node n1` starts it again/,
    );
    expect(stderr).toContain('quorate: n2 ended with exit code 70');
  });

  it('kills what is still there at a second signal', async () => {
    const program = await supervisor(['n1', 'n2'], { n1: 'stuck' });
    const again = setInterval(() => program.child.kill('SIGTERM'), 200);
    const { code, stderr } = await program.ended();
    clearInterval(again);
    expect(code).toBe(1);
    expect(stderr).toContain('quorate: n1 was ended by SIGKILL');
  });

  it('leaves no node behind when it is killed: they drain by themselves', async () => {
    const program = await supervisor(['n1', 'n2']);
    program.child.kill('SIGKILL');
    const { signal, stdout, stderr } = await program.ended();
    expect(signal).toBe('SIGKILL');
    expect(stdout.toString()).toMatch(/drained n1/);
    expect(stdout.toString()).toMatch(/drained n2/);
    expect(stderr).toContain('n1: stopping (disconnect)');
  });

  it('starts nothing when the file is at fault: every problem on stderr, exit code 2', async () => {
    const path = join(folder, 'bad.yaml');
    writeFileSync(
      path,
      'cluster: demo\nnodes:\n  - { id: n1, host: 127.0.0.1, http: 0, rpc: 9081, data: x }\nextra: 1\n',
    );
    const { code, stdout, stderr } = await quorate(['start', '--config', path]);
    expect({ code, stdout: stdout.toString() }).toEqual({ code: 2, stdout: '' });
    expect(stderr.trim().split('\n')).toEqual([
      `quorate: ${path} has 2 problems:`,
      '  nodes[0].http: expected a port 1..65535',
      '  extra: unknown key',
    ]);
  });

  it('of a file that is not there says so, exit code 2', async () => {
    const { code, stderr } = await quorate(['start', '--config', join(folder, 'none.yaml')]);
    expect(code).toBe(2);
    expect(stderr).toMatch(/^quorate: cannot read .*none\.yaml: ENOENT/);
  });
});

describe('an entry with several processes', () => {
  const machineFile = (more: object = {}): string => {
    const path = join(folder, `machine-${programs.length}.yaml`);
    const nodes = [
      { id: 'a', host: '127.0.0.1', processes: 2, data: 'a' },
      { id: 'b', host: '127.0.0.1', http: 8091, rpc: 9091 },
    ];
    writeFileSync(path, JSON.stringify({ cluster: 'demo', replication: { n: 1 }, nodes, ...more }));
    return path;
  };
  const machine = async (behaviours: Behaviours = {}): Promise<Program> => {
    const program = start(['--config', machineFile(), '--node', 'a'], behaviours);
    for (const id of ['a', 'a\\.2']) await program.until(new RegExp(`ready ${id} `));
    return program;
  };

  it('is run as a whole, as a service is, and shares its limits', async () => {
    const program = await machine();
    expect(program.stdout).toMatch(/^ready a pid \d+ data \S+\/a log info notice 2000 memtable 33554432$/m);
    expect(program.stdout).toMatch(/^ready a\.2 pid \d+ data \S+\/a\.2 log info notice 2000 memtable 33554432$/m);
    program.child.kill('SIGTERM');
    expect((await program.ended()).code).toBe(0);
    expect(program.stdout).not.toContain('ready b');
  });

  it('starts a process again that has died, and stops in order afterwards', async () => {
    const program = await machine();
    const pid = await pidOf(program, 'a\\.2');
    process.kill(pid, 'SIGKILL');
    await program.until(/a\.2 was ended by SIGKILL: it starts again in 0\.1 s/);
    await program.until(/(ready a\.2 [\s\S]*){2}/);
    program.child.kill('SIGTERM');
    const { code, stdout } = await program.ended();
    expect(code).toBe(0);
    expect(stdout.toString().match(/^drained a/gm)).toHaveLength(2);
  });

  it('restarts a process that was sent SIGTERM alone', async () => {
    const program = await machine();
    process.kill(await pidOf(program, 'a\\.2'), 'SIGTERM');
    await program.until(/a\.2 was stopped by a signal: it starts again in 0\.1 s/);
    await program.until(/drained a\.2\nready a\.2 /);
    program.child.kill('SIGTERM');
    expect((await program.ended()).code).toBe(0);
  });

  it('ignores reload signals, in the supervisor and in its processes', async () => {
    const program = await machine();
    for (const pid of [Number(program.child.pid), await pidOf(program, 'a\\.2')])
      for (const signal of RELOAD_SIGNALS) process.kill(pid, signal);
    program.child.kill('SIGTERM');
    const { code, stderr } = await program.ended();
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringMatching(/stopping all nodes \(SIGTERM\)\n$/) });
    expect(stderr).not.toMatch(/Debugger|starts again/);
  });

  it.runIf(process.platform === 'linux')('is started by only one of two concurrent commands', async () => {
    const args = ['--config', machineFile(), '--node', 'a'];
    const both = [start(args), start(args)];
    const { code, stdout, stderr } = await Promise.race(both.map((program) => program.ended()));
    expect({ code, stdout: stdout.toString() }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toMatch(/^quorate: a is already running: another `quorate start` is using \S+\/a\n$/);
    expect(await both.find(({ isRunning }) => isRunning)?.until(/ready a\.2 /)).toBeDefined();
  });

  it('waits for the processes of a supervisor that was killed', async () => {
    for (const id of ['a', 'a.2']) mkdirSync(join(folder, id), { recursive: true });
    const old = await machine({ a: 'locks', 'a.2': 'locks' });
    const pid = await pidOf(old, 'a\\.2');
    process.kill(pid, 'SIGSTOP');
    old.child.kill('SIGKILL');
    await once(old.child, 'exit');
    const next = start(['--config', machineFile(), '--node', 'a']);
    try {
      await next.until(new RegExp(`process ${pid} is using it: waiting up to \\d+ s`));
      expect(next.stdout).toBe('');
    } finally {
      process.kill(pid, 'SIGCONT');
    }
    await next.until(/ready a\.2 /);
  });

  it('is not taken over by a process whose supervisor was killed while it was loading', async () => {
    const program = start(['--config', machineFile(), '--node', 'a']);
    await program.until(/a runs as process/);
    program.child.kill('SIGKILL');
    const { stderr } = await program.ended();
    expect(stderr.match(/stop with Ctrl-C/g)).toHaveLength(1);
  });

  it('starts nothing while another process uses one of its folders', async () => {
    const data = join(folder, 'a.2');
    mkdirSync(data, { recursive: true });
    const release = await lockFolder(data);
    const { code, stderr } = await start([
      '--config',
      machineFile({ timeouts: { drain: '0s', drainNotice: '0s' } }),
      '--node',
      'a',
    ]).ended();
    await release();
    expect(code).toBe(1);
    expect(stderr).toContain(`quorate: data folder ${data}: process ${process.pid} is using it\n`);
  });

  it('ends with 1 if no process can start, but keeps trying if one can', async () => {
    const args = ['--config', machineFile(), '--node', 'a'];
    const { code, stderr } = await start(args, { a: 'fails', 'a.2': 'fails' }).ended();
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('no process could start') });
    await start(args, { a: 'fails' }).until(/a ended with exit code 1: it starts again in 0\.2 s/);
  });

  it('ends a pause when it is told to stop', async () => {
    const program = start(['--config', machineFile(), '--node', 'a'], { 'a.2': 'broken' });
    await program.until(/a\.2 ended with exit code 70: it starts again in 0\.8 s/);
    program.child.kill('SIGTERM');
    expect((await program.ended()).code).toBe(0);
  });

  it('does not start a process again that says that a restart cannot help, and ends with 2 if none is left', async () => {
    const { code, stderr } = await start(['--config', machineFile(), '--node', 'a'], {
      a: 'fatal',
      'a.2': 'fatal',
    }).ended();
    expect(code).toBe(2);
    expect(stderr).toContain('quorate: a.2 ended with exit code 2: see the cause above. Other processes continue');
    expect(stderr).not.toContain('starts again');
  });

  it('ends with 1 where another program has its address', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const nodes = [{ id: 'a', host: '127.0.0.1', processes: 2, http: port, rpc: 9081 }];
    const { code, stderr } = await start(['--config', machineFile({ nodes })], { a: 'serves' }).ended();
    server.close();
    expect(code).toBe(1);
    expect(stderr).toContain(`quorate: cannot listen on http://127.0.0.1:${port}: `);
  });

  it('is refused where only its first data folder is on the disk that was meant', async () => {
    const nodes = [{ id: 'a', host: '127.0.0.1', processes: 2, data: '/dev/shm' }];
    const { code, stderr } = await start(['--config', machineFile({ nodes })]).ended();
    expect({ code, stderr }).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/^quorate: \/dev\/shm is a disk/),
    });
  });

  it('has its settings from the environment, where that names the entry', async () => {
    const environment = {
      QUORATE_CLUSTER: 'demo',
      QUORATE_ID: 'a',
      QUORATE_HOST: 'localhost',
      QUORATE_PROCESSES: '2',
      QUORATE_DATA: 'x',
    };
    const program = start([], {}, realpathSync(folder), environment);
    await program.until(/ready a\.2 pid \d+ data \S+\/x\.2 /);
  });
});

describe('start without --config', () => {
  const emptyFolder = () => realpathSync(mkdtempSync(join(folder, 'current-')));

  it('runs the packaged three nodes, with their data under the current folder, and says so', async () => {
    const current = emptyFolder();
    const program = start([], {}, current);
    for (const id of ['n1', 'n2', 'n3']) await program.until(new RegExp(`ready ${id} .* data ${current}/data/${id} `));
    expect(program.stderr.match(/no cluster\.yaml here/g)).toHaveLength(1);
    expect(program.stderr).toMatch(/`(npx )?quorate init` writes a cluster\.yaml/);
  });

  it('runs the cluster.yaml of the current folder, and has nothing to say about it', async () => {
    const current = emptyFolder();
    copyFileSync(clusterFile(['a', 'b']), join(current, 'cluster.yaml'));
    const program = start(['--node', 'b'], {}, current);
    await program.until(new RegExp(`ready b .* data ${current}/b `));
    expect(program.stderr).toBe('');
  });

  it('takes a cluster.yaml that leads nowhere for a mistake', async () => {
    const current = emptyFolder();
    symlinkSync('unmounted/cluster.yaml', join(current, 'cluster.yaml'));
    const { code, stderr } = await start([], {}, current).ended();
    expect({ code, stderr }).toMatchObject({ code: 2, stderr: expect.stringContaining('cannot read cluster.yaml') });
  });
});

describe('a node', () => {
  it.each([
    ['logs warnings, and needs no notice to stop, with all others', [], 'log warn notice 0'],
    ['logs what happens, and gives notice, on its own', ['--node', 'n1'], 'log info notice 2000'],
    ['logs as --log-level says', ['--log-level', 'debug'], 'log debug'],
  ])('%s', async (_, args, facts) => {
    const program = start(['--config', clusterFile(['n1']), ...args]);
    await program.until(new RegExp(`ready n1 .* ${facts}`));
  });
});
