import { formatDot } from '../../../../src/core/causality/dot.ts';
import { bucketOf, type ObjectKey, objectKey } from '../../../../src/core/ids.ts';
import { isPageKey, ownerKeyOf } from '../../../../src/core/pages/page-keys.ts';
import { expectAllPages, expectNoPages } from '../../checkers/collections.ts';
import { awaitCommonTime } from '../../checkers/wrong-clocks.ts';
import type { WriteEvent } from '../../history.ts';
import type { Simulation } from '../../simulation.ts';
import type { Minted } from '../../world/observed-store.ts';
import { LABEL } from '../../world/world.ts';
import type { Workload } from '../workload.ts';
import { TEMPLATES } from './command-templates.ts';
import { GroupClients } from './group-clients.ts';
import { type Group, REDIS_BUCKET, type RedisOperation } from './redis-plan.ts';

/** A blocking pop retries for 30 s, and the creation of a bucket has four steps of up to 10 s. */
const REPLY_MS_MAX = 45_000;
/** A node that goes by a clock that is ahead would hide this field. */
const CLOCK_PROBE = ['HSETEX $key EX 60 FIELDS 1 field 1', 'HGETALL $key', 'DEL $key'];

/** Redis clients, which send every command that changes data. */
export class RedisClients implements Workload {
  /** Heads and pages. */
  readonly events: WriteEvent[] = [];
  private readonly groups = new Map<number, GroupClients>();

  constructor(private readonly simulation: Simulation) {}

  owns(key: ObjectKey): boolean {
    return bucketOf(ownerKeyOf(key)).split('.')[0] === REDIS_BUCKET;
  }

  begin(): void {
    const { plan, world } = this.simulation;
    for (const operation of plan.redisOperations ?? [])
      world.schedule(operation.atMs, LABEL.operation, () => void this.run(operation));
  }

  minted(event: Minted): void {
    const { world, tally } = this.simulation;
    this.events.push({ ...event, atMs: world.nowMs, name: formatDot(event.dot), operation: undefined });
    if (isPageKey(event.key) && event.version !== undefined) tally.note('a Redis command stored a page');
  }

  async finish(): Promise<void> {
    const { simulation } = this;
    const groups = [...this.groups.values()];
    if (groups.length === 0) return;
    await simulation.until(simulation.network.lateUntilMs - simulation.world.nowMs, () => false);
    await this.awaitReplies();
    const keys = groups.flatMap(({ group }) => group.keys.map((key) => objectKey(group.bucket, key)));
    await expectAllPages(simulation, keys);
    if (simulation.areClocksRight) await awaitCommonTime(simulation);
    const failures: string[] = [];
    for (const clients of groups) {
      const { id, type } = clients.group;
      const machine = simulation.members[id % simulation.members.length] ?? simulation.machine(0);
      const templates = [TEMPLATES[type].read, 'GET $key', 'PERSIST $key', 'DEL $key'];
      if (simulation.areClocksRight && id < simulation.members.length) templates.push(...CLOCK_PROBE);
      void clients.forEachKey(machine, templates).then((failure) => failure && failures.push(failure));
    }
    await this.awaitReplies();
    for (const clients of groups) if (simulation.violations.length === 0) clients.check();
    const excuse = simulation.areClocksRight ? undefined : 'the time was set back';
    for (const failure of failures) simulation.violatedUnless(excuse, 'redis', `after healing: ${failure}`);
    await expectNoPages(simulation, this);
  }

  private run(operation: RedisOperation): Promise<void> {
    const { group } = operation;
    const clients = this.groups.get(group.id) ?? new GroupClients(this.simulation, group);
    this.groups.set(group.id, clients);
    return clients.run(operation);
  }

  private async awaitReplies(): Promise<void> {
    const waiting = (): Group | undefined => [...this.groups.values()].find(({ isIdle }) => !isIdle)?.group;
    if (!(await this.simulation.until(REPLY_MS_MAX, () => waiting() === undefined)))
      this.simulation.violated('liveness', `a Redis command on ${waiting()?.keys} got no reply`);
  }
}
