/** Faults that leave a node of an in-process cluster connected, but of little use. Each lasts until the test ends. */
import type { InProcessCluster } from './in-process-cluster.ts';

const STUTTER_MS = 200;
const LINK_MS = 200;
const FLUSH_MS = 300;

export type Sickness = (cluster: InProcessCluster, node: string) => void;

export const SICKNESSES = {
  frozen: (cluster, node) => cluster.pause(node),
  stuttering: function stutter(cluster, node) {
    cluster.pause(node);
    cluster.clock.after(STUTTER_MS, () => cluster.resume(node));
    cluster.clock.after(2 * STUTTER_MS, () => stutter(cluster, node));
  },
  'behind a slow link': (cluster, node) => {
    const delayed = new WeakSet<Uint8Array>();
    cluster.loses = (from, to, message) => {
      if ((from !== node && to !== node) || delayed.has(message)) return false;
      const copy = Uint8Array.from(message);
      delayed.add(copy);
      cluster.clock.after(LINK_MS, () => cluster.send(from, to, copy));
      return true;
    };
  },
  deaf: (cluster, node) => {
    cluster.loses = (_from, to) => to === node;
  },
  mute: (cluster, node) => {
    cluster.loses = (from) => from === node;
  },
  'slow to flush': function flushSlowly(cluster, node) {
    cluster.disk(node).release();
    cluster.disk(node).hold();
    cluster.clock.after(FLUSH_MS, () => flushSlowly(cluster, node));
  },
} satisfies Record<string, Sickness>;
