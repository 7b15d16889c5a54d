import { decodeContainer } from '../../../src/core/causality/container.ts';
import { formatDot } from '../../../src/core/causality/dot.ts';
import { hasDot, withoutFloors } from '../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { bucketOf, keyOf, type ObjectKey } from '../../../src/core/ids.ts';
import { decodeVersion, headOf } from '../../../src/core/versions/version.ts';
import type { WriteEvent } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { type ChurnedWrite, isChurned, isLasting, isStrict, kindOf, valueWrittenBy } from '../workloads/churn.ts';
import type { Machine } from '../world/machine.ts';
import { ALL, partitionsOf } from './remains.ts';

interface ChurnedKey {
  readonly key: ObjectKey;
  readonly owners: readonly Machine[];
  /**
   * The living siblings that each of them has. Each drops expired ones by itself, and not while its clock is wrong:
   * `remembered` judges those.
   */
  readonly held: readonly (readonly Sibling[])[];
  readonly writes: readonly ChurnedWrite[];
  readonly events: readonly WriteEvent[];
  /** By the clocks of most nodes. */
  readonly nowMs: number;
}

/**
 * Keys that come and go by the thousand, once all owners have exchanged everything and forgotten what they may.
 *
 * 1. Owners have the same, and only what was written.
 * 2. A key has the value of its last write, if that was acknowledged and nothing was under way beside it; and none if
 *    that was a delete, or if the value has expired. Siblings that its context does not cover may stay. Where the last
 *    write wins, the clocks of the nodes say which one it was.
 */
export function checkChurnedKeys(simulation: Simulation): void {
  const { churn, machines } = simulation;
  if (churn.writes.size === 0) return;
  const copies = new Map(machines.map((machine) => [machine, copyOf(simulation, machine)]));
  const nowMs = Math.max(...machines.map(({ node }) => node?.membership.peerClocks.nowMs() ?? 0));
  for (const [key, writes] of churn.writes) {
    const owners = machines.filter(({ id }) => simulation.owns(id, simulation.partitionOf(key)));
    const stored = owners.map((owner) => copies.get(owner)?.get(key) ?? []);
    const held = stored.map((siblings) => siblings.filter(({ version }) => isAlive(version, nowMs)));
    const one: ChurnedKey = { key, owners, held, writes, events: churn.eventsOf(key), nowMs };
    const wrong = kindOf(key) === 'last' ? notLatest(one) : notLast(simulation, one);
    simulation.tally.judged('churn');
    const problem = difference(one) ?? unwritten(one) ?? wrong;
    if (problem !== undefined) simulation.violated('churn', `${bucketOf(key)} ${keyOf(key)}: ${problem}`);
  }
}

function copyOf(simulation: Simulation, { id, store }: Machine): ReadonlyMap<ObjectKey, readonly Sibling[]> {
  const copy = new Map<ObjectKey, readonly Sibling[]>();
  for (const partition of partitionsOf(simulation)) {
    if (store === undefined || !simulation.owns(id, partition)) continue;
    for (const { key, object } of store.scan(partition, undefined, ALL))
      if (isChurned(key) && object !== undefined) copy.set(key, decodeContainer(object).siblings);
  }
  return copy;
}

function difference({ held }: ChurnedKey): string | undefined {
  const texts = held.map((siblings) => siblings.map(textOf).join(', '));
  return new Set(texts).size > 1 ? `owners have [${texts.join('], [')}]` : undefined;
}

function unwritten({ held: [siblings = []], writes }: ChurnedKey): string | undefined {
  const values = writes.map(({ wave }) => valueWrittenBy(wave));
  const strange = siblings.find(({ version }) => !values.includes(valueIn(version)));
  return strange && `has ${textOf(strange)}, which nobody wrote`;
}

/** A write that came again may have been carried out twice, and then has no place among the others. */
function notLatest({ held: [siblings = []], owners, writes, events, nowMs }: ChurnedKey): string | undefined {
  if (writes.some(({ wave }) => (wave.again ?? []).length > 0)) return undefined;
  const clocks = owners.flatMap(({ store }) => {
    const [event] = events;
    return store === undefined || event === undefined ? [] : [withoutFloors(store.causalClock(event.partition))];
  });
  const [shown] = siblings;
  const isShown = ({ name, version }: WriteEvent): boolean =>
    shown === undefined ? version !== undefined && !isAlive(version, nowMs) : name === formatDot(shown.dot);
  const last = latest(events.filter(isShown));
  const due = latest(events.filter(({ dot }) => clocks.some((clock) => hasDot(clock, dot))));
  return due > last ? `has ${shown ? textOf(shown) : 'nothing'}, and there was a later write` : undefined;
}

/** Only what all owners are asked for is known to replace what was there. */
function notLast({ clients, plan, tally }: Simulation, one: ChurnedKey): string | undefined {
  const { key, held, writes } = one;
  const last = writes.at(-1);
  if (last?.acknowledgedMs === undefined || last.open > 0) return undefined;
  if (!writes.slice(0, -1).every((write) => hasEndedBefore(write, last.sentMs))) return undefined;
  if (!writes.every(({ wave }) => isStrict(wave))) return undefined;
  const { wave } = last;
  const seen = kindOf(key) === 'siblings' && last.context !== undefined ? clients.open(key, last.context) : undefined;
  const isJudged = ({ dot, version }: Sibling): boolean =>
    seen === undefined || hasDot(seen, dot) || valueIn(version) === valueWrittenBy(wave);
  const judged = held[0]?.filter(isJudged) ?? [];
  const found = judged.map(({ version }) => valueIn(version)).join(', ');
  const due = wave.kind === 'put' && isLasting(wave) ? valueWrittenBy(wave) : '';
  if (found === due) return undefined;
  // Clocks that were set back may not reach its expiry before the run ends.
  const isSetBack = plan.faults.some((fault) => fault.kind === 'clock' && fault.jumpMs < 0);
  const willExpire = judged.every(({ version }) => headOf(version).expiresMs !== undefined);
  if (isSetBack && willExpire && wave.kind === 'put' && found === valueWrittenBy(wave)) {
    tally.excused('churn', 'clocks differed');
    return undefined;
  }
  return `has [${found}] instead of [${due}] of the last write`;
}

/**
 * Whether the responses rule out that the write takes effect after `atMs`. An acknowledgement does, since a retry
 * erases no later write. A refusal describes only its own attempt: a retry that gets no response may still be applied.
 */
function hasEndedBefore({ acknowledgedMs, answeredMs, open, isInDoubt }: ChurnedWrite, atMs: number): boolean {
  if (answeredMs === undefined || answeredMs >= atMs) return false;
  return acknowledgedMs === undefined ? open === 0 && !isInDoubt : acknowledgedMs < atMs;
}

function isAlive(version: Uint8Array, nowMs: number): boolean {
  const { isTombstone: isDeletion, expiresMs = Number.POSITIVE_INFINITY } = headOf(version);
  return !isDeletion && expiresMs > nowMs;
}

const latest = (events: readonly WriteEvent[]): number =>
  events.reduce((last, { version }) => Math.max(last, version === undefined ? 0 : headOf(version).timestamp), 0);

const valueIn = (version: Uint8Array): string => Buffer.from(decodeVersion(version).value).toString();

function textOf({ dot, version }: Sibling): string {
  const { expiresMs } = headOf(version);
  return `${formatDot(dot)} ${valueIn(version)}${expiresMs === undefined ? '' : ` until ${expiresMs}`}`;
}
