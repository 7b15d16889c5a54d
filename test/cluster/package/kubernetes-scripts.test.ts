/** The scripts for Kubernetes, with a stand-in for `kubectl`, and the real program and backups. */
import { spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { RealCluster } from '../support/real-cluster.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-kubernetes-'));
const env = { ...process.env, KUBERNETES: folder, PATH: `${folder}:${process.env.PATH}`, PATIENCE: '60' };
const PROGRAMS = { kubectl: 'test/support/fake-kubectl.mjs', quorate: 'dist/src/main.js' };
for (const [name, file] of Object.entries(PROGRAMS))
  writeFileSync(join(folder, name), `#!/bin/sh\nexec '${process.execPath}' '${resolve(file)}' "$@"\n`, { mode: 0o755 });
afterAll(() => rmSync(folder, { recursive: true }));

const setState = (state: object) => writeFileSync(join(folder, 'state.json'), JSON.stringify(state));
const run = (program: string, ...args: string[]) => spawnSync(program, args, { env, encoding: 'utf8' });
const script = (name: string, ...args: string[]) => run('sh', `deploy/kubernetes-${name}.sh`, ...args);
const podsUpTo = (count: number) => Array.from({ length: count }, (_, i) => `quorate-${i}`);

describe('kubernetes-rollout.sh', () => {
  const members = (...states: string[]) => states.map((state, i) => ({ state, id: `quorate-${i}` }));
  const three = { replicas: 3, pods: podsUpTo(3) };

  it.each([[[]], [['quorate-0']]])('fails if members have no pod, and replaces none of %j', (outdated) => {
    setState({ ...three, outdated, members: members('active', 'active', 'active', 'active', 'leaving') });
    const { status, stdout, stderr } = script('rollout');
    expect([status, stdout]).toEqual([1, '']);
    expect(stderr).toContain('3 replicas and QUORATE_PROCESSES=1, these members do not run: quorate-3 quorate-4');
  });

  it.each([
    [1, 1],
    [2, 0],
  ])('with %i processes in a pod whose second process is a member, exits with %i', (processes, status) => {
    setState({ ...three, processes, members: [...members('active'), { state: 'active', id: 'quorate-0.2' }] });
    expect(script('rollout').status).toBe(status);
  });

  it('replaces no pod while the list of members is cut short', () => {
    setState({ ...three, outdated: ['quorate-1'], isExecCut: true });
    const options = { env: { ...env, PATIENCE: '2' }, encoding: 'utf8' } as const;
    expect(spawnSync('sh', ['deploy/kubernetes-rollout.sh'], options)).toMatchObject({ status: 1, stdout: '' });
  });

  it('creates the claim for backups, once their job exists', () => {
    const claim = join(folder, 'claims', 'quorate-backups');
    onTestFinished(() => rmSync(claim, { recursive: true, force: true }));
    for (const hasBackupJob of [false, true, true]) {
      setState({ ...three, hasBackupJob });
      expect([script('rollout').status, existsSync(claim)]).toEqual([0, hasBackupJob]);
    }
  });

  it('needs no pod for a node that waits or was replaced', () => {
    setState({ ...three, outdated: ['quorate-1'], members: members('active', 'active', 'active', 'waiting', 'down') });
    expect(script('rollout')).toMatchObject({ status: 0, stdout: 'replacing quorate-1\nall 3 pods are up to date\n' });
  });
});

describe('with backups of two nodes', () => {
  const [EARLIER, LATEST] = ['2027-01-01T03-00-00', '2027-01-02T03-00-00'];
  const claim = (...path: string[]) => join(folder, 'claims', ...path);
  const STOPPED = { replicas: 0, pods: [] };
  const ids = podsUpTo(2);
  const config = join(folder, 'cluster.yaml');
  let cluster: RealCluster;

  function quorate(...args: string[]): string {
    const { status, stdout, stderr } = run('quorate', ...args, '--config', config);
    expect(status, stderr).toBe(0);
    return stdout;
  }

  async function whileRunning<Result>(work: () => Result, file = config): Promise<Result> {
    const program = cluster.run(['start', '--config', file]);
    for (const id of ids) await cluster.says(program, new RegExp(`^ready ${id} `, 'm'));
    const result = work();
    program.child.kill('SIGTERM');
    await cluster.end(program);
    return result;
  }

  const restoredValue = () => whileRunning(() => quorate('get', 'notes', 'day'));
  const events = () =>
    readFileSync(join(folder, 'events'), 'utf8').replaceAll('quorate-helper-', '').trim().split('\n');
  const folders = (pod: string) => readdirSync(claim(`data-${pod}`));

  beforeAll(async () => {
    cluster = await RealCluster.create();
    const ports = [...(await freePorts(4))];
    const nodes = ids.map((id) => {
      return { id, host: '127.0.0.1', http: ports.pop(), rpc: ports.pop(), data: claim(`data-${id}`, id) };
    });
    writeFileSync(config, JSON.stringify({ cluster: 'main', replication: { n: 2 }, partitions: 4, nodes }));
    await whileRunning(() => {
      for (const name of [EARLIER, LATEST]) {
        quorate('put', 'notes', 'day', name);
        if (name === LATEST) quorate('backup', claim('quorate-backups', name));
        else for (const id of ids) quorate('backup', claim('quorate-backups', name, id), '--node', id);
      }
    });
    cpSync(claim('quorate-backups', EARLIER), claim('quorate-backups', '2027-01-03T03-00-00.partial'), {
      recursive: true,
    });
    cpSync(claim(), join(folder, 'saved'), { recursive: true });
  });
  afterAll(() => cluster.remove());
  beforeEach(() => {
    rmSync(claim(), { recursive: true });
    cpSync(join(folder, 'saved'), claim(), { recursive: true });
    rmSync(join(folder, 'events'), { force: true });
    setState(STOPPED);
  });

  it.each([
    ['restore', '--overwrite', { replicas: 2, pods: [] }],
    ['restore', '--overwrite', { replicas: 0, pods: ['quorate-1'] }],
    ['recover', 'quorate-1', { replicas: 2, pods: ids }],
  ])('kubernetes-%s.sh %s refuses with %j', (name, argument, state) => {
    setState(state);
    expect(script(name, argument)).toMatchObject({ status: 1, stderr: expect.stringContaining('must be stopped') });
  });

  it('a restore deletes nothing unless it is told to, and the backup is readable', () => {
    const stateFile = (...top: string[]) => claim(...top, 'quorate-1', 'state', 'state.mdb');
    const before = readFileSync(stateFile('data-quorate-1'));
    expect(script('restore').stderr).toContain('data-quorate-0 holds data, and nothing was changed');
    expect(script('restore', '--overwrite', '--backup', 'latest').stderr).toContain(`expected one of ${EARLIER}`);
    writeFileSync(stateFile('quorate-backups', LATEST), 'cut short');
    expect(script('restore', '--overwrite').status).toBe(1);
    expect(readFileSync(stateFile('data-quorate-1')).equals(before)).toBe(true);
    expect(existsSync(join(folder, 'helpers'))).toBe(false);
  });

  it('a restore takes the latest complete backup, and creates missing claims', async () => {
    for (const id of ids) rmSync(claim(`data-${id}`), { recursive: true });
    mkdirSync(claim('data-quorate-0', 'lost+found'), { recursive: true });
    const { status, stdout, stderr } = script('restore');
    expect(status, stderr).toBe(0);
    expect(stdout).toContain('set `count` in kustomization.yaml to 2');
    expect(existsSync(claim('quorate-backups', 'restored'))).toBe(false);
    expect(await restoredValue()).toBe(LATEST);
  });

  it('a restore of a named backup also empties the claims of pods that have joined since', async () => {
    mkdirSync(claim('data-quorate-10', 'quorate-10'), { recursive: true });
    expect(script('restore', '--backup', `/backups/${EARLIER}`, '--overwrite').status).toBe(0);
    expect([...ids, 'quorate-10'].map(folders)).toEqual([['quorate-0'], ['quorate-1'], []]);
    expect(await restoredValue()).toBe(EARLIER);
  });

  it('a restore refuses a backup that lacks partitions, unless the loss is accepted', async () => {
    const name = '2027-01-04T03-00-00.partial';
    const ports = [...(await freePorts(4))];
    const nodes = ids.map((id) => ({
      id,
      host: '127.0.0.1',
      http: ports.pop(),
      rpc: ports.pop(),
      data: `single/${id}`,
    }));
    const file = join(folder, 'single.yaml');
    writeFileSync(file, JSON.stringify({ cluster: 'main', replication: { n: 1 }, partitions: 4, nodes }));
    const take = () =>
      run('quorate', 'backup', claim('quorate-backups', name, 'quorate-0'), '--config', file, '--node', 'quorate-0');
    expect((await whileRunning(take, file)).status).toBe(0);
    const refused = script('restore', '--overwrite', '--backup', name);
    expect([refused.status, refused.stderr]).toEqual([1, expect.stringMatching(/--accept-loss[\s\S]*deleted no data/)]);
    const { status, stderr } = script('restore', '--overwrite', '--backup', name, '--accept-loss');
    expect(status, stderr).toBe(0);
    expect(ids.map(folders)).toEqual([['quorate-0'], []]);
  });

  it('a restore gives the surviving volumes their machines before it binds other claims', () => {
    mkdirSync(claim('data-quorate-2', 'quorate-2'), { recursive: true });
    for (const id of ids) rmSync(claim(`data-${id}`), { recursive: true });
    mkdirSync(claim('data-quorate-0'));
    setState({ ...STOPPED, unbound: ['data-quorate-0'] });
    expect(script('restore', '--backup', EARLIER).status).toBe(0);
    expect(events()).toEqual(['backups', '2', 'wait', '0', '1', 'wait']);
  });

  it('no node starts in an empty claim after a restore has failed', () => {
    for (const id of ids) rmSync(claim(`data-${id}`), { recursive: true });
    writeFileSync(claim('quorate-backups', LATEST, 'quorate-1', 'state', 'state.mdb'), 'cut short');
    expect(script('restore').stderr).toContain('data-quorate-1 holds no data of quorate-1, which refuses to start');
    expect(run('quorate', 'start', '--config', config, '--node', 'quorate-1').stderr).toContain('is incomplete');
    expect(script('restore', '--backup', EARLIER).status).toBe(0);
  });

  it('a restore refuses a claim without room for both copies', () => {
    writeFileSync(join(folder, 'df'), '#!/bin/sh\necho heading; echo disk 100 99 1\n', { mode: 0o755 });
    onTestFinished(() => rmSync(join(folder, 'df')));
    const { status, stderr } = script('restore', '--overwrite');
    expect(status).toBe(1);
    expect(stderr).toMatch(/data-quorate-0 has 1 KiB free, and the restored data needs \d+ KiB .*Larger volumes/);
    expect(stderr).toContain('data-quorate-1 holds the old data of quorate-1\n');
    expect(ids.map(folders)).toEqual([['quorate-0'], ['quorate-1']]);
  });

  it.each([
    ['restore', '--overwrite', 'backups', 'quorate-backups'],
    ['recover', 'quorate-1', '1', 'data-quorate-1'],
  ])('kubernetes-%s.sh %s names a pod that does not start, and shows its events', (name, argument, helper, held) => {
    const pod = `quorate-helper-${helper}`;
    setState({ ...STOPPED, stuck: [pod] });
    const { status, stderr } = script(name, argument);
    expect(status).toBe(1);
    expect(stderr).toContain(`${pod}, for the claim ${held}, has not started\nEvents:\n  FailedScheduling of ${pod}`);
    expect(stderr).not.toMatch(/delete|quorate-helper-0/);
  });

  it('helpers are placed and started by the rules of the nodes, among themselves', () => {
    const term = (labelSelector: object) => ({ labelSelector, topologyKey: 'kubernetes.io/hostname' });
    const rules = (matchLabels: object, matchExpressions: readonly object[]) => ({
      affinity: {
        podAntiAffinity: {
          preferredDuringSchedulingIgnoredDuringExecution: [{ podAffinityTerm: term({ matchLabels }), weight: 100 }],
          requiredDuringSchedulingIgnoredDuringExecution: [term({ matchLabels: { app: 'quorate-web' } })],
        },
      },
      topologySpreadConstraints: [term({ matchExpressions })],
    });
    const among = (app: string) => ({ key: 'app', operator: 'In', values: [app, 'other'] });
    const labels = { app: 'quorate', team: 'shop' };
    const common = {
      serviceAccountName: 'quorate',
      priorityClassName: 'high',
      containers: [{ imagePullPolicy: 'Never' }],
    };
    const podTemplate = { metadata: { labels }, spec: { ...common, ...rules(labels, [among('quorate')]) } };
    setState({ ...STOPPED, podTemplate, stuck: ['quorate-helper-1'] });
    script('restore', '--overwrite');

    const helper = (name: string) => JSON.parse(readFileSync(join(folder, `pod.quorate-helper-${name}.json`), 'utf8'));
    const own = { app: 'quorate-helper', folder: 'data', team: 'shop' };
    const expressions = [among('quorate-helper'), { key: 'folder', operator: 'NotIn', values: ['backups'] }];
    expect(helper('0')).toMatchObject({ metadata: { labels: own }, spec: { ...common, ...rules(own, expressions) } });
    expect(helper('backups').spec).toMatchObject({ ...common, topologySpreadConstraints: null });
    expect(helper('backups').spec.affinity).toEqual({ nodeAffinity: null });
  });

  it.runIf(process.platform === 'linux')('a recovery asks at a terminal, and reads the answer there', () => {
    const args = ['-qec', 'sh deploy/kubernetes-recover.sh quorate-1', '/dev/null'];
    const { status, stdout } = spawnSync('script', args, { env, encoding: 'utf8', input: 'y\n' });
    expect([status, stdout]).toEqual([0, expect.stringMatching(/Bootstrap a new.*recovered from quorate-1/s)]);
  });

  it('a recovery that is cut short fails', () => {
    setState({ ...STOPPED, isExecCut: true });
    const stderr = expect.stringContaining('was cut short');
    expect(script('recover', 'quorate-1', '--yes')).toMatchObject({ status: 1, stderr });
  });

  it('a recovery that is not confirmed fails, and marks no folder', () => {
    const stderr = expect.stringMatching(/Bootstrap a new metadata group\?.*nothing was changed/s);
    expect(script('recover', 'quorate-1')).toMatchObject({ status: 1, stderr });
    expect(existsSync(claim('data-quorate-0', 'quorate-0', 'join'))).toBe(false);
  });

  it('a recovery lets a cluster start that has lost the other volume', async () => {
    rmSync(claim('data-quorate-0'), { recursive: true });
    const { status, stderr } = script('recover', 'quorate-1', '--yes');
    expect(status, stderr).toBe(0);
    expect(events()).toEqual(['1', 'wait', '0', 'wait']);
    expect(readdirSync(claim('data-quorate-0', 'quorate-0'))).toEqual(['join']);
    expect(await restoredValue()).toBe(LATEST);
  });

  it('a restore works in the folders that a recovery has marked', async () => {
    expect(script('recover', 'quorate-1', '--yes').status).toBe(0);
    expect(script('restore', '--overwrite', '--backup', EARLIER).status).toBe(0);
    expect(await restoredValue()).toBe(EARLIER);
  });

  it('a recovery opens the folders without data that a failed restore has closed', async () => {
    rmSync(claim('data-quorate-0'), { recursive: true });
    writeFileSync(claim('quorate-backups', LATEST, 'quorate-1', 'state', 'state.mdb'), 'cut short');
    expect(script('restore', '--overwrite').stderr).toContain('no data of quorate-0, which refuses to start');
    expect(script('recover', 'quorate-1', '--yes').status).toBe(0);
    expect(await restoredValue()).toBe(LATEST);
  });

  it.each(ids)('a recovery changes nothing if a restore has closed the data of %s', (id) => {
    const inFolder = (...path: string[]) => claim(`data-${id}`, id, ...path);
    mkdirSync(inFolder('incomplete'));
    renameSync(inFolder('log'), inFolder('log.old'));
    const { status, stdout, stderr } = script('recover', 'quorate-1', '--yes');
    expect([status, stdout]).toEqual([1, '']);
    expect(stderr).toContain(`has closed the folder ${id}`);
    const refusal = run('quorate', 'start', '--config', config, '--node', id).stderr;
    expect(refusal).toContain('may be the only copy');
    expect(refusal).not.toContain('empty the folder');
    expect(readdirSync(inFolder())).toEqual(expect.arrayContaining(['incomplete', 'log.old', 'state']));
  });
});
