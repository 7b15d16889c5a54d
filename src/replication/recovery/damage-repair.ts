import { ByteWriter, tryDecode } from '../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER, fill } from '../../core/causality/container.ts';
import { type DotSet, EMPTY_DOTS, isSubset, union } from '../../core/causality/dot-set.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import { keyOf, type NodeId } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { CallOutcome } from '../../platform/rpc/calls.ts';
import type { Method } from '../../platform/rpc/method.ts';
import type { FailureDetector } from '../membership/failure-detection/failure-detector.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { RepairDeps } from '../repair/repair-deps.ts';
import { READ_HINT, readHintReply } from '../replica/hints/hint-messages.ts';
import type { HintStore } from '../replica/hints/hint-store.ts';
import { READ_KEY, readReadReply, writeReadRequest } from '../replica/messages/read.ts';
import type { DamagedKey } from '../replica/partition/damaged-records.ts';
import { salvageContainer } from '../replica/partition/legacy-damaged-records.ts';

export interface DamageRepairDeps
  extends RepairDeps<'self' | 'store' | 'replicas' | 'calls' | 'clock' | 'logger' | 'currentView'> {
  readonly hints: Pick<HintStore, 'mergedHint'>;
  readonly isStopped: () => boolean;
  readonly detector: Pick<FailureDetector, 'isUp'>;
}

/** `causalClock`: the writes that the container reflects. `unreadable`: damaged there too. `silent`: no reply. */
type KeyReply = { readonly container: Container; readonly causalClock: DotSet } | 'unreadable' | 'silent';

const KEYS_PER_ROUND = 100;
const NOTHING_DAMAGED: readonly DamagedKey[] = [];
const TIME_SLICE_MS = 1000;
const CALL_MS = 5000;
/** Writes that no node has returned for this long are lost. Even a flaky disk has been read by then. */
export const UNREADABLE_MS = 60_000;

/**
 * Restores damaged records from the other replicas. Until every node that is asked has replied, the key cannot be served here
 * (rule catch-up-after-loss).
 *
 * A node whose clock contains a dot has the effect of that write. So if the other owners' clocks together cover this
 * node's, their copies together have everything that was in the record. If they do not, a fallback may have the rest as
 * a hint (rule hints-never-expire), and every node is asked for its hints. Then the owners are queried again, because a
 * fallback drops a hint as soon as the owner has acknowledged it.
 *
 * The restored record is read together with this node's clock, so a write that no node has any more counts as deleted
 * from then on.
 */
export class DamageRepair {
  /** Nodes that did not reply in this round: each costs one timeout, not one per key. */
  private silent = new Set<NodeId>();
  restored = 0;

  constructor(private readonly deps: DamageRepairDeps) {}

  async run(): Promise<void> {
    const { clock } = this.deps;
    const endMs = clock.monotonicMs() + TIME_SLICE_MS;
    this.silent = new Set();
    for (const damaged of this.dueKeys()) {
      if (this.deps.isStopped() || this.deps.store.isBehind || clock.monotonicMs() >= endMs) break;
      damaged.triedMs = clock.monotonicMs();
      await this.restore(damaged);
    }
  }

  /** Least recently tried first, so that a key that cannot be restored yet does not block the others. */
  private dueKeys(): readonly DamagedKey[] {
    if (this.deps.replicas.damaged.count === 0) return NOTHING_DAMAGED;
    const all = [...this.deps.replicas.all()].flatMap(({ damaged }) => [...damaged.list()]);
    return all.sort((a, b) => a.triedMs - b.triedMs).slice(0, KEYS_PER_ROUND);
  }

  private async restore(damaged: DamagedKey): Promise<void> {
    const { self, replicas, store, logger, currentView } = this.deps;
    const { partition, key } = damaged;
    const view = currentView();
    if (view === undefined) return;
    const replica = replicas.of(partition);
    if (!view.holds(self, partition) || replica.scan.canReadAgain(key)) return replica.scan.markRepaired(key);
    const found = await this.query(view, damaged);
    // The key may have been written again meanwhile.
    if (found === undefined || !replica.damaged.isCurrent(damaged)) return;
    replica.scan.restore(key, ...found, salvageContainer(this.deps.store, partition, key));
    await store.durable(store.lastSequence, 'flush');
    this.restored++;
    logger.warn({ partition, key: keyOf(key) }, 'a damaged record was restored from the other owners');
  }

  /** All other nodes' copies of the key. Undefined if a write may be missing. */
  private async query(view: MembershipView, damaged: DamagedKey): Promise<readonly Container[] | undefined> {
    const { store } = this.deps;
    const { partition } = damaged;
    const owners = view.holdersOf(partition);
    const lost = store.causalClock(partition);
    const askOwner = (id: NodeId) => this.queryOwner(view, damaged, id);
    const replies = await this.queryAll(owners, askOwner);
    if (covers(replies, lost)) return copiesIn(replies);
    if (replies.includes('silent')) return waitForSilent(damaged);
    const hints = await this.queryAll(view.state.members, (id) => this.queryHints(view, damaged, id));
    const ownHints = this.ownHints(damaged);
    const again = await this.queryAll(owners, askOwner);
    const all = [ownHints, ...hints, ...again];
    if (all.includes('silent')) return waitForSilent(damaged);
    // A node that cannot read its hint of this key may have the missing write, however long that lasts.
    if ([ownHints, ...hints].includes('unreadable') && !covers(all, lost)) return waitForSilent(damaged);
    if (!covers(all, lost) && !this.isOverdue(damaged)) return undefined;
    const copies = copiesIn(all);
    // Without another replica or a hint, the record stays an error, never absent (rule loss-is-noticed), unless the
    // others were declared lost.
    const hasCopy =
      again.some((reply) => typeof reply === 'object') || copies.some(({ context }) => context.length > 0);
    return hasCopy || owners.some((owner) => this.isDeclaredLost(owner)) ? copies : undefined;
  }

  /** Whether writes have been missing from all replies for {@link UNREADABLE_MS}, and so count as lost. */
  private isOverdue(damaged: DamagedKey): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    damaged.incompleteSinceMs ??= nowMs;
    return nowMs - damaged.incompleteSinceMs >= UNREADABLE_MS;
  }

  /** The replies of all other members. A single `silent` if one is unreachable and not declared lost. */
  private async queryAll(
    members: readonly Member[],
    query: (id: NodeId) => Promise<KeyReply>,
  ): Promise<readonly KeyReply[]> {
    const { self, clock, detector } = this.deps;
    const isUp = ({ id }: Member): boolean => detector.isUp(id, clock.monotonicMs());
    const queried = members.filter((member) => member.id !== self && (isUp(member) || !this.isDeclaredLost(member)));
    if (queried.some((member) => !isUp(member) || this.silent.has(member.id))) return ['silent'];
    return Promise.all(queried.map(({ id }) => query(id)));
  }

  private isDeclaredLost(member: Member): boolean {
    return this.deps.replicas.damaged.isDeclaredLost(member);
  }

  private async queryOwner(view: MembershipView, key: DamagedKey, id: NodeId): Promise<KeyReply> {
    const outcome = await this.request(view, key, id, READ_KEY);
    if (outcome.kind !== 'reply') return failureOf(outcome);
    const reply = tryDecode(() => readReadReply(outcome.body));
    // Legacy: 0.1.0 restored some records only in part, and they cannot be decoded. Can go with support for its data.
    if (reply === undefined) return 'unreadable';
    return { container: fill(reply.stored ?? EMPTY_CONTAINER, reply.causalClock), causalClock: reply.causalClock };
  }

  /** An owner may have hints too: from its time as a fallback, for the owner that it replaces. */
  private async queryHints(view: MembershipView, key: DamagedKey, id: NodeId): Promise<KeyReply> {
    const outcome = await this.request(view, key, id, READ_HINT);
    if (outcome.kind !== 'reply') return failureOf(outcome);
    const reply = tryDecode(() => ({ held: readHintReply(outcome.body) }));
    return reply === undefined ? 'silent' : hintReply(reply.held?.container);
  }

  /** This node's own hints: as a coordinator it keeps them for the other owners of its partitions. */
  private ownHints({ key }: DamagedKey): KeyReply {
    try {
      return hintReply(this.deps.hints.mergedHint(key)?.container);
    } catch (error) {
      if (error instanceof StoreError) return 'unreadable';
      throw error;
    }
  }

  private async request(
    { epoch }: MembershipView,
    { partition, key }: DamagedKey,
    id: NodeId,
    method: Method,
  ): Promise<CallOutcome> {
    const out = new ByteWriter();
    // An owner that is catching up, or a former one, may have a write that no other node has.
    writeReadRequest(out, { epoch, partition, key }, 'even if catching up');
    const outcome = await this.deps.calls.request(id, method, out.view(), CALL_MS);
    if (outcome.kind === 'failed') this.silent.add(id);
    return outcome;
  }
}

/** Resets the time after which missing writes count as lost: a node that has not replied may have them. */
function waitForSilent(damaged: DamagedKey): undefined {
  damaged.incompleteSinceMs = undefined;
}

function failureOf(outcome: Exclude<CallOutcome, { kind: 'reply' }>): KeyReply {
  return outcome.kind === 'refused' && outcome.code === 'storage-failed' ? 'unreadable' : 'silent';
}

/** Hints have no clock, and so say nothing of other writes (rule hints-list-dots). */
function hintReply(container: Container = EMPTY_CONTAINER): KeyReply {
  return { container, causalClock: EMPTY_DOTS };
}

/** False if no node has replied, even for an empty clock. */
function covers(replies: readonly KeyReply[], dots: DotSet): boolean {
  const clocks = replies.flatMap((reply) => (typeof reply === 'object' ? [reply.causalClock] : []));
  return clocks.length > 0 && isSubset(dots, clocks.reduce(union, EMPTY_DOTS));
}

function copiesIn(replies: readonly KeyReply[]): readonly Container[] {
  return replies.flatMap((reply) => (typeof reply === 'object' ? reply.container : []));
}
