import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { freePorts } from '../../src/testing/free-ports.ts';
import { until } from '../../src/testing/until.ts';
import { Workspace } from '../../src/testing/workspace.ts';
import type { Runner } from '../command/runner.ts';
import { peerTarget } from '../command/target.ts';
import { TIMEOUT_MS } from '../load/measure.ts';
import { ETCD } from '../stores/etcd.ts';
import { connectGrpc } from '../stores/grpc.ts';
import { fieldAt, integerField } from '../stores/protobuf.ts';
import type { FreezeName } from './report.ts';
import type { Subject, Trial } from './subject.ts';

const MEMBERS = 3;
const WITHIN_MS = 60_000;
/** Twice the time after which a member that has returned suspects its leader. */
const RECOVERY_MS = 2000;
const OUTPUT_MAX = 2000;

/** Throws unless the program runs, and is etcd. */
export function expectEtcd(program: string): void {
  try {
    const said = execFileSync(program, ['--version'], { encoding: 'utf8', stdio: 'pipe', timeout: WITHIN_MS });
    if (!said.startsWith('etcd Version')) throw new Error('--version shows another program');
  } catch (cause) {
    throw new Error(`--etcd ${program}: expected the program etcd, 3.4 or later: ${messageOf(cause)}`, { cause });
  }
}

/** Starts three members. The runner removes them. */
export async function openEtcd(runner: Runner, program: string): Promise<Subject> {
  runner.say('starting etcd');
  const ports = await freePorts(2 * MEMBERS);
  const workspace = new Workspace(tmpdir());
  const members = Array.from({ length: MEMBERS }, (_, i) => {
    const [clientPort = 0, peerPort = 0] = ports.slice(2 * i);
    return new Member({ program, workspace, name: `m${i + 1}`, clientPort, peerPort });
  });
  runner.defer(async () => {
    await Promise.all(members.map((member) => member.kill()));
    await workspace.remove();
  });
  const [frozen, other] = members;
  if (frozen === undefined || other === undefined) throw new Error('etcd needs several members');
  await Promise.all(members.map((member) => member.start(members)));
  const target = await runner.open(peerTarget({ store: ETCD, addresses: members.map(({ url }) => url) }));
  const healthy = members.filter((member) => member !== frozen).map(({ url }) => url);
  const trial = (name: FreezeName, leader: Member): Trial => ({
    store: ETCD,
    prepare: () => elect(leader, members),
    rowOf: () => name,
  });
  return {
    ...target,
    healthy,
    linearizable: ETCD,
    trials: [trial('etcdFollower', other), trial('etcdLeader', frozen)],
    recoveryMs: RECOVERY_MS,
    signal: (signal) => frozen.signal(signal),
  };
}

/** Transfers the leadership, and resolves once all members follow `leader`. */
function elect(leader: Member, members: readonly Member[]): Promise<void> {
  const isElected = async (): Promise<boolean> => {
    const id = (await leader.status())?.id;
    const all = await Promise.all(members.map((member) => member.status()));
    if (id === undefined) return false;
    if (all.every((status) => status?.leader?.equals(id))) return true;
    const current = members[all.findIndex((status) => status?.leader?.equals(status.id))];
    await current?.call('MoveLeader', integerField(MOVE_LEADER.targetId, id));
    return false;
  };
  return until(isElected, WITHIN_MS, `${leader.options.name} leads etcd`).catch((cause) => {
    throw new Error(`${messageOf(cause)}. Its last output:\n${leader.output}`, { cause });
  });
}

/** Field numbers of etcd's `rpc.proto`. */
const STATUS_RESPONSE = { header: 1, leader: 4 };
const HEADER = { memberId: 2 };
const MOVE_LEADER = { targetId: 1 };

interface MemberOptions {
  readonly program: string;
  readonly workspace: Workspace;
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
}

class Member {
  /** The end of what it has logged. */
  output = '';
  private child: ChildProcess | undefined;

  constructor(readonly options: MemberOptions) {}

  get url(): string {
    return `http://127.0.0.1:${this.options.clientPort}`;
  }

  get peerUrl(): string {
    return `http://127.0.0.1:${this.options.peerPort}`;
  }

  private get isRunning(): boolean {
    return this.child?.exitCode === null && this.child.signalCode === null;
  }

  /** Resolves once it knows a leader. Rejects with its last output if it ends before. */
  async start(members: readonly Member[]): Promise<void> {
    const { program, workspace, name } = this.options;
    const args = [
      `--name=${name}`,
      `--data-dir=${join(workspace.folder, name)}`,
      `--listen-client-urls=${this.url}`,
      `--advertise-client-urls=${this.url}`,
      `--listen-peer-urls=${this.peerUrl}`,
      `--initial-advertise-peer-urls=${this.peerUrl}`,
      `--initial-cluster=${members.map((member) => `${member.options.name}=${member.peerUrl}`)}`,
      // The default since 3.5. Without it, a follower that was cut off deposes a healthy leader.
      '--pre-vote=true',
      // For batches, of which etcd keeps every version.
      '--max-txn-ops=1000',
      `--quota-backend-bytes=${2 ** 33}`,
    ];
    this.child = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    const track = () => workspace.track(members.flatMap(({ isRunning, child }) => (isRunning && child?.pid) || []));
    track();
    this.child.once('exit', track);
    this.child.stderr?.on('data', (chunk: Buffer) => {
      this.output = `${this.output}${chunk}`.slice(-OUTPUT_MAX);
    });
    await once(this.child, 'spawn');
    const serves = async (): Promise<boolean> => {
      if (!this.isRunning) throw new Error(`etcd member ${name} has ended:\n${this.output}`);
      return (await this.status())?.leader !== undefined;
    };
    await until(serves, WITHIN_MS, `etcd member ${name} knows a leader`);
  }

  signal(signal: NodeJS.Signals): void {
    this.child?.kill(signal);
  }

  async kill(): Promise<void> {
    if (this.child?.kill('SIGKILL')) await once(this.child, 'exit');
  }

  /** Undefined if it does not respond. `leader` is undefined during an election. */
  async status(): Promise<{ readonly id: Buffer; readonly leader: Buffer | undefined } | undefined> {
    const response = await this.call('Status', '');
    const id = response && fieldAt(response, STATUS_RESPONSE.header, HEADER.memberId);
    return response && id && { id, leader: fieldAt(response, STATUS_RESPONSE.leader) };
  }

  /** Calls the maintenance API. Undefined if that fails: callers poll. */
  async call(method: string, message: string): Promise<Buffer | undefined> {
    const caller = await connectGrpc(this.url, TIMEOUT_MS).catch(() => undefined);
    const response = await caller?.call(`/etcdserverpb.Maintenance/${method}`, message).finally(caller.close);
    return typeof response === 'string' ? undefined : response;
  }
}
