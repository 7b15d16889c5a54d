import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { Program } from '../../support/child-process.ts';
import { eventually } from '../../support/eventually.ts';
import { send } from './http-request.ts';

const MAIN = 'src/main.js';
export const MACHINES = ['a', 'b', 'c'] as const;
type MachineName = (typeof MACHINES)[number];
/** Of one machine at most. */
const PROCESSES_MAX = 4;

/** Three machines, each an address of loopback with a supervisor of its own. */
export class RealMachines {
  readonly folder = mkdtempSync(join(tmpdir(), 'quorate-'));
  private readonly programs = new Map<MachineName, Program>();

  private constructor(private readonly firstPort: number) {}

  static async create(): Promise<RealMachines> {
    const count = 2 * PROCESSES_MAX + 1;
    for (;;) {
      const ports = await freePorts(count);
      const [first = 0] = ports;
      if (ports.at(-1) === first + count - 1) return new RealMachines(first);
    }
  }

  /** The address of the whole machine. */
  url(machine: MachineName): string {
    return `http://127.0.0.${1 + MACHINES.indexOf(machine)}:${this.firstPort}`;
  }

  /** That of the first machine is on 127.0.0.1. */
  get port(): number {
    return this.firstPort;
  }

  async start(machine: MachineName, processes: number): Promise<Program> {
    const file = join(this.folder, `${machine}.yaml`);
    const entries = MACHINES.map((id, index) => {
      const ports = `http: ${this.firstPort}, rpc: ${this.firstPort + PROCESSES_MAX + 1}`;
      return `  - { id: ${id}, host: 127.0.0.${1 + index}, ${ports}, data: ${id}, processes: ${processes} }`;
    });
    writeFileSync(
      file,
      ['cluster: test', 'partitions: 32', 'timeouts: { request: 20s }', 'nodes:', ...entries, ''].join('\n'),
    );
    const program = new Program(MAIN, ['start', '--config', file, '--node', machine]);
    this.programs.set(machine, program);
    return program;
  }

  async stop(machine: MachineName): Promise<number | null> {
    const program = this.programs.get(machine);
    program?.child.kill('SIGTERM');
    return (await program?.ended())?.code ?? null;
  }

  /** As when the machine loses its power: nobody says goodbye. */
  async kill(machine: MachineName, processes: readonly number[]): Promise<void> {
    const program = this.programs.get(machine);
    program?.child.kill('SIGKILL');
    for (const pid of processes) process.kill(pid, 'SIGKILL');
    await program?.ended();
  }

  /** The process that uses the data folder of the node. */
  pidOf(node: string): number {
    return Number.parseInt(readFileSync(join(this.folder, node, 'lock'), 'utf8'), 10);
  }

  async ready(): Promise<void> {
    for (const machine of MACHINES)
      await eventually(async () => (await fetch(`${this.url(machine)}/readyz`).catch(() => undefined))?.ok);
  }

  async remove(): Promise<void> {
    for (const program of this.programs.values()) program.child.kill('SIGKILL');
    await Promise.all([...this.programs.values()].map((program) => program.ended()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/**
 * Clients of one address, each with a connection that it keeps. They write each key once, and again until that is
 * acknowledged.
 */
export class Writers {
  readonly written: string[] = [];
  /** Requests without an answer. */
  lost = 0;
  private isOver = false;
  private readonly work: Promise<unknown>;

  constructor(
    private readonly port: number,
    count: number,
  ) {
    this.work = Promise.all(Array.from({ length: count }, (_, writer) => this.write(writer)));
  }

  async end(): Promise<void> {
    this.isOver = true;
    await this.work;
  }

  private async write(writer: number): Promise<void> {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    for (let number = 1; !this.isOver; number++) {
      const key = `${writer}-${number}`;
      const sent = { method: 'PUT', body: key, headers: { 'Idempotency-Key': key }, agent };
      await eventually(async () => {
        const answer = await send(this.port, `/v1/kv/b/${key}`, sent).catch(() => undefined);
        if (answer === undefined) this.lost++;
        return answer?.status === 204;
      });
      this.written.push(key);
    }
    agent.destroy();
  }
}
