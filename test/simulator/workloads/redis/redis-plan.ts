import type { ValueType } from '../../../../src/features/collections/types/value.ts';
import { sha1 } from '../../../../src/server/redis/scripts/lua-command.ts';
import { shapeForPages } from '../../planning/collection-plan.ts';
import type { Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';
import { FLUSH, FOCUSES, OF_ANY_TYPE, SCRIPT, TEMPLATES } from './command-templates.ts';

export type Words = readonly string[];

/** A few keys with a short history. No command uses the keys of two groups, so each group is judged alone. */
export interface Group {
  readonly id: number;
  /** A group that flushes or deletes its bucket has one of its own. */
  readonly bucket: string;
  readonly keys: readonly string[];
  readonly type: ValueType;
  /** The length at which each `~` is sent. Collections then have pages, while plans and the model stay small. */
  readonly padding: number;
}

/** What a client does on one connection. */
export interface RedisOperation {
  readonly atMs: number;
  readonly node: number;
  readonly group: Group;
  readonly kind: 'pipeline' | 'transaction' | 'watched' | 'abandoned' | 'bucket-deletion';
  readonly commands: readonly Words[];
  /** The time from `WATCH` to `EXEC`, or until the client abandons its connection. */
  readonly forMs?: number;
}

export const REDIS_BUCKET = 'redis';
/** Every other lifetime is longer than any run. */
export const SHORT_LIFE_MS = 2000;
const LIVES_MS = [SHORT_LIFE_MS, SHORT_LIFE_MS, 1_000_000_000];

export function withRedis(plan: Plan): Plan {
  const dice = new Dice(seedOf(plan.seed, 'redis'));
  const groups = Array.from({ length: dice.whole(8, 20) }, (_, id) => new GroupDraw(dice, plan, id).operations());
  return { ...plan, shape: shapeForPages(plan.shape), redisOperations: groups.flat() };
}

/** Each group uses only a few templates, so that these race each other. */
class GroupDraw {
  private readonly group: Group;
  private readonly writes: readonly string[];
  private readonly standalone: readonly string[];
  private readonly standaloneShare: number;
  private newMembers = 0;

  constructor(
    private readonly dice: Dice,
    private readonly plan: Plan,
    id: number,
  ) {
    const [type, focus] = dice.chance(0.3) ? dice.pick(FOCUSES) : [dice.pick(Object.keys(TEMPLATES) as ValueType[])];
    const bucket = dice.chance(0.15) ? `${REDIS_BUCKET}.${id}` : REDIS_BUCKET;
    const keys = [...dice.pick(['ab', 'ab', 'abc'])].map((letter) => `${type}${id}${letter}`);
    this.group = { id, bucket, keys, type, padding: dice.pick([1, 1, 3000, 6000]) };
    const some = (kind: keyof typeof OF_ANY_TYPE, length: number): readonly string[] => {
      const own = TEMPLATES[type][kind];
      return Array.from({ length }, () => dice.pick(own.length > 0 && dice.chance(0.7) ? own : OF_ANY_TYPE[kind]));
    };
    this.writes = some('writes', dice.whole(2, 5));
    this.standalone = focus === undefined ? some('standalone', dice.whole(1, 2)) : [focus];
    this.standaloneShare = focus === undefined ? 0.35 : 0.8;
  }

  operations(): readonly RedisOperation[] {
    const { dice, group, plan } = this;
    const [burstMs, pauseMs] = [dice.pick([2, 10, 40]), dice.pick([300, 1000, 3000])];
    let atMs = 0.8 * plan.healMs * dice.next();
    const operations = Array.from({ length: dice.whole(10, 22) }, (_, index): RedisOperation => {
      atMs += index === 1 || dice.chance(0.3) ? dice.skewed(30, pauseMs) : dice.skewed(0, burstMs);
      const node = dice.whole(0, plan.shape.nodes - 1);
      const first = index === 0 && dice.chance(0.8) ? this.single(TEMPLATES[group.type].fill) : undefined;
      return { atMs, node, group, ...(first ?? this.action()) };
    });
    // The first write creates the bucket, which needs all nodes. So most groups send one before the faults.
    if (dice.chance(0.7)) operations.unshift({ atMs: 0, node: 0, group, ...this.single('PERSIST $key') });
    return operations.filter((one) => one.atMs + (one.forMs ?? 0) < plan.healMs);
  }

  private action(): Action {
    const { dice, group } = this;
    const { fill, read } = TEMPLATES[group.type];
    const hasOwnBucket = group.bucket !== REDIS_BUCKET;
    const key = this.key();
    const write = (to = key): Words => this.command(dice.pick(this.writes), to);
    if (hasOwnBucket && dice.chance(0.15))
      return dice.chance(0.5) ? this.single(FLUSH) : { kind: 'bucket-deletion', commands: [] };
    if (dice.chance(hasOwnBucket ? 0.3 : 0.08))
      return { kind: 'watched', commands: [write()], forMs: dice.next() * dice.pick([10, 300, 3000, 3000]) };
    if (dice.chance(0.25)) return this.single(dice.chance(0.75) ? read : fill);
    if (dice.chance(this.standaloneShare)) {
      const action = this.single(dice.pick(this.standalone));
      return dice.chance(0.1) ? { ...action, kind: 'abandoned', forMs: dice.skewed(0, 50) } : action;
    }
    if (dice.chance(0.65)) return { kind: 'pipeline', commands: [write()] };
    if (dice.chance(0.3)) {
      const script = dice.chance(0.5) ? ['EVAL', SCRIPT] : ['EVALSHA', sha1(SCRIPT)];
      return { kind: 'pipeline', commands: [[...script, '1', key, ...write()]] };
    }
    const commands = [write(), write(this.key()), this.command(read, key)];
    return { kind: dice.pick(['pipeline', 'transaction']), commands };
  }

  private single(template: string): Action {
    return { kind: 'pipeline', commands: [this.command(template, this.key())] };
  }

  private key(): string {
    const { dice, group } = this;
    return dice.pick(dice.chance(0.4) ? group.keys.slice(0, 1) : group.keys);
  }

  private command(template: string, key: string): Words {
    const { dice, group } = this;
    const placeholders: Readonly<Record<string, () => string | number>> = {
      $key: () => key,
      $other: () => dice.pick(group.keys.filter((other) => other !== key)),
      $member: () => `m${Math.floor(dice.skewed(0, 4))}~`,
      $new: () => `n${this.newMembers++}~`,
      $number: () => dice.whole(1, 60),
      $ms: () => dice.pick(LIVES_MS),
      $seconds: () => dice.pick(LIVES_MS) / 1000,
      // Long ago or far ahead, both in seconds and in milliseconds.
      $date: () => dice.pick([1, 4_000_000_000_000]),
      $timeout: () => dice.pick([0.01, 0.5, 3]),
    };
    const words = template.split(' ').map((choices) => dice.pick(choices.split('|')));
    return words.filter((word) => word !== '').map((word) => String(placeholders[word]?.() ?? word));
  }
}

type Action = Pick<RedisOperation, 'kind' | 'commands' | 'forMs'>;
