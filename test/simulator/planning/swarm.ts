/**
 * Swarm testing (Groce et al. 2012): each seed switches on a random subset of workloads and faults. If every run had
 * all of them, they would hide each other's traces. With subsets, each pair meets in some run with little else.
 */
import { mix, roll } from '../world/chance.ts';

/** What clients and operators do, each with its share of the seeds. */
const WORKLOADS = {
  /** Without this, a tenth of the requests for the default bucket stays: some faults wait for a response to one. */
  keys: 0.6,
  batches: 0.15,
  listings: 0.3,
  feeds: 0.2,
  metadata: 0.4,
  touches: 0.2,
  'bucket-settings': 0.2,
  'bucket-deletions': 0.15,
  'cluster-settings': 0.15,
  'special-buckets': 0.3,
  crdts: 0.25,
  linearizable: 0.4,
  patches: 0.2,
  transactions: 0.2,
  redis: 0.2,
  /** Long chains of writes that pass on their contexts, and whose coordinator is lost. */
  chains: 0.06,
  churn: 0.06,
  collections: 0.1,
  /** The buckets of `keys`, `special-buckets`, `crdts` and `linearizable` have partition keys. Adds `listings`. */
  'partition-keys': 0.2,
} as const;

const FAULTS = {
  crash: 0.45,
  outage: 0.4,
  pause: 0.45,
  stutter: 0.15,
  cut: 0.45,
  lag: 0.2,
  weather: 0.4,
  reset: 0.4,
  disk: 0.4,
  clock: 0.3,
  wipe: 0.4,
  'old-folder': 0.4,
  snapshot: 0.2,
  rot: 0.2,
  'workload-rot': 0.15,
  'silent-loss': 0.2,
  vanish: 0.15,
  'hanging-disk': 0.2,
  'slow-disks': 0.6,
  'filling-disks': 0.15,
  /** These two act on `collections`. */
  quotas: 0.3,
  'slow-readers': 0.5,
  foreign: 0.07,
  double: 0.1,
  recover: 0.07,
  move: 0.4,
  fewer: 0.05,
  /** It needs the load of other workloads, which `--with` would switch off for a workload. */
  backups: 0.15,
  hosts: 0.08,
  'member-changes': 0.15,
  /** Acts on `move` and `member-changes`. */
  'late-views': 0.4,
  /** Makes the run longer, and its cluster one with learners. */
  'voter-deaths': 0.05,
  upgrade: 0.2,
  'long-faults': 0.2,
  'short-lifetimes': 0.8,
} as const;

const SHARES = { ...WORKLOADS, ...FAULTS };
export type Feature = keyof typeof SHARES;
export type Features = ReadonlySet<Feature>;
export const FEATURES = Object.keys(SHARES) as readonly Feature[];

/** `wanted` are switched on in any case. If a workload is among them, the other workloads are off. */
export function drawFeatures(seed: number, wanted: readonly Feature[] = []): Features {
  const isWorkload = (feature: Feature): boolean => feature in WORKLOADS;
  const optional = wanted.some(isWorkload) ? FEATURES.filter((feature) => !isWorkload(feature)) : FEATURES;
  return new Set([...wanted, ...optional.filter((feature) => roll(seedOf(seed, feature)) < SHARES[feature])]);
}

/** Each feature has a seed of its own, so that adding one does not change what the others draw. */
export function seedOf(seed: number, feature: Feature): number {
  return Buffer.from(feature).reduce(mix, seed);
}
