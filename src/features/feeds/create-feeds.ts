import { ByteWriter } from '../../core/bytes.ts';
import type { ObjectKey } from '../../core/ids.ts';
import type { OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import type { LinearizableDeps } from '../linearizable/requests/requests.ts';
import { ChangeFeeds } from './change-feed.ts';
import { ChangeSignal, ChangeWatch, HAS_CHANGED, WATCH_CHANGES } from './change-signal.ts';
import { KeyWatch } from './key-watch.ts';

/** Change feeds of buckets, and watches of single keys. */
export function createFeeds(deps: LinearizableDeps, ownerQueries: OwnerQueries) {
  const { calls, clock } = deps;
  const followed = new ChangeSignal();
  // Only changes on this node, because those reported by other nodes must not be forwarded.
  const changedHere = new ChangeSignal();
  const watchers = new ChangeWatch(changedHere, clock, (node, name) =>
    calls.notify(node, HAS_CHANGED, new ByteWriter().string(name).view()),
  );
  calls.listen(WATCH_CHANGES, (from, body) => watchers.watch(from, body.string()));
  calls.listen(HAS_CHANGED, (_, body) => followed.wake(body.string()));
  return {
    feeds: new ChangeFeeds(deps, ownerQueries, followed),
    watch: new KeyWatch(deps, followed),
    onKeyChanged(key: ObjectKey): void {
      followed.changed(key);
      changedHere.changed(key);
    },
  };
}
