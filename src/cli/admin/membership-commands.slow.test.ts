import { afterEach, describe, expect, it } from 'vitest';
import { type CannedAnswer, CannedServer, closedAddress, problem } from '../../../test/support/canned-server.ts';
import { quorate } from '../../../test/support/command-line.ts';

const MEMBER = { id: 'n1', number: 1, zone: 'a', weight: 2, host: '127.0.0.1', http: 8081, rpc: 9081 };
const CLUSTER = {
  ...{ cluster: 'demo', epoch: 7, leader: null, n: 3, partitions: 64, staged: [] },
  settings: { r: 'quorum', w: 2, durability: 'flush' },
  members: [{ ...MEMBER, machine: MEMBER.host, state: 'active', seenAs: 'up' }],
};
const WAITING = { ...MEMBER, id: 'n4', number: null, weight: 1, state: 'waiting', seenAs: 'up' };
const JOIN = { kind: 'join', id: 'n4' };
const PLAN = {
  epoch: 7,
  changes: [JOIN],
  moves: [
    { partition: 3, from: ['n1'], to: ['n4'], bytes: 1536 },
    { partition: 9, from: ['n2'], to: [], bytes: 0 },
  ],
  bytes: 1536,
  balance: { n1: { before: { partitions: 64, share: 0.5 }, after: { partitions: 48, share: 0.375 } } },
  zones: { a: { before: { partitions: 64, share: 0.5 }, after: { partitions: 64, share: 0.5 } } },
  space: {},
  spread: { before: 1, after: 2 },
  machines: { before: 2, after: 3 },
  warnings: [{ code: 'quorums-apart', detail: 'bucket carts is not safe', prevents: false }],
};
const WELL = { node: 'n1', epoch: 7, status: 'ok', summary: 'All is well.', problems: [] };
const COPY = { partition: 3, from: 'n1', to: 'n4', bytes: 2048, doneBytes: 1024, bytesPerSecond: 512, waitsFor: null };

type Responses = Readonly<Record<string, object | CannedAnswer | readonly object[]>>;

let server: CannedServer | undefined;
afterEach(() => server?.stop());

/**
 * Runs the command against a node with these responses, by method and path. Those of a list are sent one by one, and
 * its last item repeatedly.
 */
async function against(args: readonly string[], responses: Responses = {}) {
  const turns = new Map<string, number>();
  const canned = await CannedServer.start(({ method, target }) => {
    const name = `${method} ${target.replace('/v1/cluster', '')}`.trim();
    const defaults: Responses = {
      GET: CLUSTER,
      'GET /plan': PLAN,
      'GET /transfers': { transfers: [] },
      'GET /health': WELL,
    };
    const found = responses[name] ?? defaults[name] ?? { status: 204 };
    const turn = turns.get(name) ?? 0;
    turns.set(name, turn + 1);
    const response = Array.isArray(found) ? (found[turn] ?? found.at(-1)) : found;
    return typeof response.status === 'number' ? response : { status: 200, body: JSON.stringify(response) };
  });
  server = canned;
  const { code, stdout, stderr } = await quorate([...args, '--url', canned.address]);
  const changes = canned.requests.filter(({ method }) => method !== 'GET');
  return {
    ...{ code, text: stdout.toString(), stderr },
    changes: changes.map(({ method, target, body }) => `${method} ${target} ${body}`.trim()),
  };
}

describe('a change', () => {
  it.each<[readonly string[], object]>([
    [['join', 'n4'], JOIN],
    [['leave', 'n1'], { kind: 'leave', id: 'n1' }],
    [['replace', '--dead', 'n1', '--with', 'n4'], { kind: 'replace', dead: 'n1', with: 'n4' }],
    [['weight', 'n1', '3'], { kind: 'weight', id: 'n1', weight: 3 }],
    [['zone', 'n1', 'b'], { kind: 'zone', id: 'n1', zone: 'b' }],
    [['replication', '--n', '5'], { kind: 'replication', n: 5 }],
  ])('%j is staged', async (args, change) => {
    const { code, changes, text, stderr } = await against(args);
    expect([code, changes]).toEqual([0, [`POST /v1/cluster/plan ${JSON.stringify(change)}`]]);
    expect(text).toBe('epoch   7\nstaged  join n4\nmoves   1 copy, about 1.5KiB\ndrops   1 copy\n');
    expect(stderr).toMatch(
      /^quorate: warning: bucket carts is not safe\n.*`(npx )?quorate apply --url 127\.0\.0\.1:\d+` begins\n$/,
    );
  });

  describe('of a machine', () => {
    const process = (id: string, host: string, rpc: number, state: string) => ({ ...MEMBER, id, host, rpc, state });
    const members = [
      process('a', '10.0.0.1', 9081, 'active'),
      process('a.2', '10.0.0.1', 9082, 'active'),
      process('b', '10.0.0.2', 9081, 'leaving'),
      process('d', '10.0.0.4', 9081, 'waiting'),
      process('d.2', '10.0.0.4', 9082, 'waiting'),
      process('d.3', '10.0.0.4', 9083, 'waiting'),
    ];
    const staging = async (...args: readonly string[]): Promise<readonly object[]> => {
      const { changes } = await against(args, { GET: { ...CLUSTER, members } });
      return changes.map((change) => JSON.parse(change.replace('POST /v1/cluster/plan ', '')));
    };

    it('is one for each of its processes', async () => {
      expect(await staging('leave', 'a')).toEqual([
        { kind: 'leave', id: 'a' },
        { kind: 'leave', id: 'a.2' },
      ]);
      expect(await staging('weight', '10.0.0.1', '3')).toEqual([
        { kind: 'weight', id: 'a', weight: 3 },
        { kind: 'weight', id: 'a.2', weight: 3 },
      ]);
      expect(await staging('join', 'd')).toHaveLength(3);
    });

    it('can be one for a single process', async () => {
      expect(await staging('leave', 'a.2')).toEqual([{ kind: 'leave', id: 'a.2' }]);
    });

    it('replaces its processes one by one, whatever the number of the new ones', async () => {
      expect(await staging('replace', '--dead', 'a', '--with', 'd')).toEqual([
        { kind: 'replace', dead: 'a', with: 'd' },
        { kind: 'replace', dead: 'a.2', with: 'd.2' },
        { kind: 'join', id: 'd.3' },
      ]);
      expect(await staging('replace', '--dead', 'a', '--with', 'd.2')).toEqual([
        { kind: 'replace', dead: 'a', with: 'd.2' },
        { kind: 'replace', dead: 'a.2', with: 'd.2' },
      ]);
    });
  });

  it('is applied at once with --yes', async () => {
    const { code, changes } = await against(['join', 'n4', '--yes']);
    expect([code, changes]).toEqual([
      0,
      [`POST /v1/cluster/plan ${JSON.stringify(JOIN)}`, 'POST /v1/cluster/apply {"epoch":7}'],
    ]);
  });

  it('is not applied with --yes together with what somebody else has staged', async () => {
    const responses = { GET: { ...CLUSTER, staged: [{ kind: 'leave', id: 'n1' }] } };
    const { code, changes, stderr } = await against(['join', 'n4', '--yes'], responses);
    expect([code, changes]).toEqual([1, []]);
    expect(stderr).toContain('other changes are staged: leave n1');
  });

  const replace = ['replace', '--dead', 'n1', '--with', 'n4'];

  it('is taken back when --yes cannot apply it', async () => {
    const responses = { 'POST /apply': problem(409, 'conflict', 'Conflict', 'n1 can be reached') };
    const { code, stderr, changes } = await against([...replace, '--yes'], responses);
    expect([code, changes.at(-1)]).toEqual([1, 'DELETE /v1/cluster/plan']);
    expect(stderr).toBe('quorate: nothing was changed\nquorate: Conflict: n1 can be reached (conflict)\n');
  });

  const NO_LEADER = problem(503, 'no-leader', 'No metadata leader', '');

  it.each([
    ['the node cannot commit it in time', NO_LEADER],
    ['a proxy gives up', { status: 504, body: 'Gateway Timeout' }],
  ])('is said to be neither applied nor staged if %s', async (_, response) => {
    const { code, stderr, changes } = await against([...replace, '--yes'], { 'POST /apply': response });
    expect([code, changes]).toEqual([1, [expect.stringContaining('POST'), expect.stringContaining('/apply')]]);
    expect(stderr).toMatch(
      /^quorate: cannot tell whether the change was applied: .* plan --url .*\n.*outcome unknown\n$/,
    );
  });

  it.each<[string, Responses]>([
    ['it may have been discarded', { 'DELETE /plan': NO_LEADER }],
    ['somebody else has applied it', { 'GET /plan': [PLAN, { ...PLAN, epoch: 8, changes: [] }] }],
  ])('that was rejected is not said to be staged if %s', async (_, responses) => {
    const rejected = { 'POST /apply': problem(409, 'conflict', 'Conflict', 'plan again') };
    const { code, stderr } = await against([...replace, '--yes'], { ...rejected, ...responses });
    expect(code).toBe(1);
    expect(stderr).toMatch(/^quorate: this command has not applied the change, which may still be staged: /);
  });

  it.each([
    [['join', 'n4'], 'POST /plan'],
    [['apply'], 'POST /apply'],
    [['plan', '--discard'], 'DELETE /plan'],
    [['close'], 'POST /close'],
    [['token', 'add', 'web', '--admin'], 'POST /v1/tokens'],
    [['token', 'remove', 'web'], 'DELETE /v1/tokens/web'],
    [['bucket', 'b', '--ttl', '1h'], 'PATCH /v1/buckets/b'],
    [['bucket', 'b', '--delete', '--yes'], 'DELETE /v1/buckets/b'],
  ])('by %j has an unknown outcome if the node cannot commit it in time', async (args, request) => {
    const { code, stderr } = await against(args, { [request]: NO_LEADER });
    expect([code, stderr]).toEqual([1, 'quorate: No metadata leader (no-leader), outcome unknown\n']);
  });

  it('that something prevents is staged, but nobody is told to apply it', async () => {
    const warnings = [{ code: 'dead-is-up', detail: 'n1 can be reached', prevents: true }];
    const { code, stderr } = await against(replace, { 'GET /plan': { ...PLAN, warnings } });
    expect(code).toBe(0);
    expect(stderr).toMatch(/^quorate: cannot be applied: n1 can be reached\n.* shows every copy that would move\n$/);
  });

  it('is dropped alone with --discard', async () => {
    const { code, changes, stderr } = await against(['weight', 'n1', '3', '--discard']);
    const weight = JSON.stringify({ kind: 'weight', id: 'n1', weight: 3 });
    expect([code, changes]).toEqual([0, [`POST /v1/cluster/discard ${weight}`]]);
    expect(stderr).toBe('quorate: no longer staged: weight n1 3\n');
    await server?.stop();
    expect(await against(['leave', 'n1', '--discard', '--yes'])).toMatchObject({ code: 2, changes: [] });
  });

  it('that costs quorums is applied with --accept-quorum-loss', async () => {
    const warnings = [{ code: 'quorum-loss', detail: '9 of 64 partitions would have no quorum', prevents: false }];
    const responses = { 'GET /plan': { ...PLAN, warnings } };
    const { stderr } = await against(['leave', 'n1'], responses);
    expect(stderr).toMatch(/9 of 64 partitions .*\n.*quorate apply --accept-quorum-loss --url \S+ begins\n$/);
    await server?.stop();
    const { changes } = await against(['leave', 'n1', '--yes', '--accept-quorum-loss'], responses);
    expect(changes.at(-1)).toBe('POST /v1/cluster/apply {"epoch":7,"acceptQuorumLoss":true}');
  });

  it('waits for a node that has just been started to introduce itself', async () => {
    const unknown = problem(400, 'bad-body', 'Bad request body', 'id: n4 is not known');
    const { code, stderr, changes } = await against(['join', 'n4'], {
      GET: { ...CLUSTER, members: [...CLUSTER.members, { ...WAITING, id: 'n5' }] },
      'POST /plan': [unknown, { status: 204 }] as never,
    });
    expect([code, changes.length]).toEqual([0, 2]);
    expect(stderr).toMatch(/^quorate: n4 has not asked to join yet \(n5 has\): waiting for it, 30 s at most\n/);
  });

  it('succeeds if the node introduces itself right after a refusal', async () => {
    const unknown = problem(400, 'bad-body', 'Bad request body', 'id: n4 is not known');
    const { code, changes } = await against(['join', 'n4'], {
      GET: [CLUSTER, { ...CLUSTER, members: [...CLUSTER.members, WAITING] }],
      'POST /plan': [unknown, { status: 204 }] as never,
    });
    expect([code, changes.length]).toEqual([0, 2]);
  });

  it('is refused at once where the node is known', async () => {
    const rejected = problem(400, 'bad-body', 'Bad request body', 'id: n1 is no good');
    const { code, changes } = await against(['join', 'n1'], { 'POST /plan': rejected });
    expect([code, changes.length]).toEqual([1, 1]);
  });
});

describe('quorate plan', () => {
  it('shows every copy that would move, and how even the cluster is before and after', async () => {
    const { text, stderr } = await against(['plan']);
    expect(text).toBe(`epoch   7
staged  join n4
moves   1 copy, about 1.5KiB
drops   1 copy

MEMBER  PARTITIONS  SHARE
n1      64 -> 48    50% -> 37.5%

ZONE  PARTITIONS  SHARE
a     64          50%

every partition has copies in at least 1 -> 2 zones, and on at least 2 -> 3 machines

PARTITION  FROM  TO  SIZE
3          n1    n4  1.5KiB
9          n2    -   -
`);
    expect(stderr).toMatch(/quorate apply --epoch 7 --url \S+\n$/);
  });

  it('says how to begin although nothing is staged, where copies could be spread better', async () => {
    const { text, stderr } = await against(['plan'], { 'GET /plan': { ...PLAN, changes: [] } });
    expect(text).toContain('staged  nothing\nmoves   1 copy, about 1.5KiB\n');
    expect(text).toContain('copies in at least 1 -> 2 zones, and on at least 2 -> 3 machines\n');
    expect(stderr).toMatch(/quorate apply --epoch 7 --url \S+\n$/);
  });

  it('drops the staged changes with --discard', async () => {
    expect(await against(['plan', '--discard'])).toMatchObject({ code: 0, changes: ['DELETE /v1/cluster/plan'] });
  });
});

describe('quorate apply', () => {
  const moved = problem(409, 'conflict', 'Conflict', 'it is 8 now', { epoch: 8 });

  it('plans again if the cluster has changed otherwise', async () => {
    const responses = { 'GET /plan': [PLAN, { ...PLAN, epoch: 8 }], 'POST /apply': [moved, { status: 204 }] as never };
    const { code, changes } = await against(['apply'], responses);
    expect([code, changes]).toEqual([0, ['POST /v1/cluster/apply {"epoch":7}', 'POST /v1/cluster/apply {"epoch":8}']]);
  });

  it('says what moves although nothing was staged', async () => {
    const { text } = await against(['apply'], { 'GET /plan': { ...PLAN, changes: [] } });
    expect(text).toMatch(/^epoch +7\nmoves +1 copy, about 1\.5KiB\n/);
  });

  it('does not if other changes are staged by then, or if an epoch was named', async () => {
    const responses = { 'GET /plan': [PLAN, { ...PLAN, epoch: 8, changes: [] }], 'POST /apply': moved };
    expect(await against(['apply'], responses)).toMatchObject({ code: 1, changes: [expect.anything()] });
    await server?.stop();
    const named = await against(['apply', '--epoch', '6'], responses);
    expect(named).toMatchObject({ code: 1, changes: ['POST /v1/cluster/apply {"epoch":6}'] });
  });
});

describe('quorate status', () => {
  it('shows settings and members', async () => {
    const { code, text } = await against(['status']);
    expect(code).toBe(0);
    expect(text).toMatch(/^All is well\.\n\ncluster +demo\nepoch +7\nleader +none\n/);
    expect(text).toMatch(/replication +n=3 r=quorum w=2\n/);
    expect(text).toMatch(/\nID +NUMBER.*\nn1 +1 +a +2 +127\.0\.0\.1 +8081 +9081 +active +up\n$/);
  });

  it('shows the machines of nodes that name them', async () => {
    const on = (machine: string) => ({ ...CLUSTER, members: [{ ...CLUSTER.members[0], machine }] });
    const named = await against(['status'], { GET: on('rack-7') });
    expect(named.text).toMatch(/\nID +NUMBER +ZONE +MACHINE .*\nn1 +1 +a +rack-7 +2 +127\.0\.0\.1 /);
    expect((await against(['status'], { GET: on('127.0.0.1') })).text).not.toContain('MACHINE');
  });

  it('shows who waits, what is staged and what moves', async () => {
    const cluster = { ...CLUSTER, members: [...CLUSTER.members, WAITING, { ...WAITING, id: 'n5' }], staged: [JOIN] };
    const { text } = await against(['status'], { GET: cluster, 'GET /transfers': { transfers: [COPY] } });
    const [, , , rest = ''] = text.split('\n\n');
    expect(text).toMatch(/\nn4 +- .* waiting +up\n/);
    expect(rest).toMatch(/^n5 waits to be admitted: (npx )?quorate join n5 --url \S+\nstaged: join n4\n/);
    expect(rest).toMatch(/\nn4 fetches 1 partition: 50%, 1.0KiB of 2.0KiB, 512B\/s, 2 s left\n$/);
  });

  it('--wait returns when nothing moves any more and nobody joins or leaves', async () => {
    const leaving = { ...CLUSTER, members: [{ ...CLUSTER.members[0], state: 'leaving' }] };
    const responses = { GET: [leaving, CLUSTER], 'GET /transfers': [{ transfers: [COPY] }, { transfers: [] }] };
    const { code, text, stderr } = await against(['status', '--wait'], responses);
    expect(code).toBe(0);
    expect(stderr).toMatch(/^quorate: n4 fetches 1 partition: 50%/);
    expect(text).toMatch(/active +up\n$/);
  });

  it('--wait does not succeed while requests fail', async () => {
    const failing = { ...WELL, status: 'failing', summary: 'All reads and writes fail.' };
    const timedOut = await against(['status', '--wait', '1ms'], { 'GET /health': failing });
    expect(timedOut).toMatchObject({ code: 1, text: expect.stringMatching(/^All reads and writes fail/) });
    await server?.stop();
    const degraded = { ...WELL, status: 'degraded', summary: 'n3 is unreachable.' };
    const mended = await against(['status', '--wait'], { 'GET /health': [failing, failing, degraded, failing] });
    expect(mended).toMatchObject({ code: 0, text: expect.stringMatching(/^n3 is unreachable/) });
  });

  it('--wait ends with 1 after its limit, and shows what is in the way', async () => {
    const full = 'the disk of n4 is full: it accepts only deletes';
    const stuck = { ...COPY, bytesPerSecond: 0, waitsFor: 'free space on the disk of n4' };
    const responses = { GET: { ...CLUSTER, problems: [full] }, 'GET /transfers': { transfers: [stuck] } };
    const { code, text, stderr } = await against(['status', '--wait', '1ms'], responses);
    expect(code).toBe(1);
    expect(stderr).toContain('quorate: --wait timed out');
    expect(text).toContain(`\nproblem: ${full}\n`);
    expect(text).toContain('  1 waits for free space on the disk of n4\n');
    expect(await against(['status', '--wait', 'long'])).toMatchObject({ code: 2 });
  });
});

describe('quorate status --check', () => {
  const DOWN = {
    ...WELL,
    status: 'degraded',
    summary: 'n3 is unreachable: reads and writes continue. Start n3 again.',
  };

  it.each([
    [WELL, 0],
    [DOWN, 7],
    [{ ...DOWN, status: 'failing' }, 5],
  ])('says one sentence: %j', async (health, code) => {
    const response = await against(['status', '--check'], { 'GET /health': health });
    expect(response).toMatchObject({ code, text: `${health.summary}\n`, stderr: '' });
  });

  it('tells of a node that does not answer with a code of its own', async () => {
    const { code, stdout } = await quorate(['status', '--check', '--url', await closedAddress()]);
    expect(code).toBe(8);
    expect(stdout.toString()).toMatch(/^Cannot connect: .* \(unreachable\)\n$/);
  });

  it('does not wait', async () => {
    expect(await against(['status', '--check', '--wait'])).toMatchObject({ code: 2 });
  });
});

describe('quorate drain', () => {
  const drain = (...waitsFor: readonly string[]) => ({ node: 'n1', draining: true, waitsFor });

  it('says what the node waits for, and ends when it can be stopped', async () => {
    const responses = { 'POST /drain': [drain('n3, to accept 2 hints'), drain()] };
    const { code, stderr } = await against(['drain'], responses);
    expect(code).toBe(0);
    expect(stderr).toMatch(
      /^quorate: n1 waits for n3, to accept 2 hints\nquorate: n1 has handed over everything: stop it/,
    );
  });

  it('says what the stop costs where there are too few owners', async () => {
    const { code, stderr } = await against(['drain'], { 'POST /drain': { ...drain(), withoutQuorum: 64 } });
    expect([code, stderr]).toEqual([
      0,
      expect.stringMatching(/64 partitions .* no quorum while n1 is stopped\n.*stop it/),
    ]);
  });

  it('ends with 1, and says why, when that takes too long', async () => {
    const { code, stderr } = await against(['drain', '--timeout', '1ms'], {
      'POST /drain': drain('n3, to accept 2 hints'),
    });
    expect(code).toBe(1);
    expect(stderr).toMatch(/quorate: n1 still waits for n3, to accept 2 hints\nquorate: it keeps its hints .*\n$/);
  });

  it('drains no other node when a load balancer has moved the address there', async () => {
    const responder = (node: string) => ({ status: 200, headers: { 'quorate-node': node }, body: '{}' });
    const { code, changes, stderr } = await against(['drain'], {
      'GET /v1/version': responder('n2'),
      'POST /drain': drain('n3, to accept 2 hints'),
    });
    expect([code, changes]).toEqual([1, ['POST /v1/cluster/drain']]);
    expect(stderr).toMatch(/now leads to n2, as a load balancer does\. The drain of n1 goes on/);
  });

  it('names both nodes if the address moves between its check and its request', async () => {
    const { code, stderr } = await against(['drain'], { 'POST /drain': [drain('n3'), { ...drain(), node: 'n2' }] });
    expect([code, stderr]).toEqual([1, expect.stringContaining('The drain of n1 and n2 goes on')]);
  });

  it('is taken back with --cancel', async () => {
    const { code, changes, stderr } = await against(['drain', '--cancel'], { 'DELETE /drain': drain() });
    expect([code, changes, stderr]).toEqual([0, ['DELETE /v1/cluster/drain'], 'quorate: n1 is no longer draining\n']);
  });

  it('wants a time', async () => {
    expect(await against(['drain', '--timeout', 'soon'])).toMatchObject({ code: 2, changes: [] });
  });
});
