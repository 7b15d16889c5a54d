/**
 * Replicates a bucket between two clusters, in both directions: `node copy.mjs BUCKET URL URL`. Each copy has the time of its original in the
 * metadata `written`, and only newer values are copied. So no change returns to the cluster where it was made.
 */
import { QuorateClient } from 'quorate';

const [bucket, ...urls] = process.argv.slice(2);
const [here, there] = urls.map((url) => ({ client: new QuorateClient([url]), seen: new Map() }));
const writtenAt = ({ meta, lastModified }) => meta.written ?? lastModified;
/** In a linearizable bucket a context is a condition, and a copy must not fail after a concurrent write. */
const causal = (context) => (context?.startsWith('etag:') ? undefined : context);

/** Records an event, and returns the keys that have changed. */
function see({ seen }, event) {
  if (event.kind === 'complete') {
    const gone = [...seen].filter(([key, { part }]) => part === event.part && !event.keys.has(key));
    for (const [key, old] of gone) seen.set(key, { ...old, value: undefined });
    return gone.map(([key]) => key);
  }
  if (event.kind !== 'change') return [];
  const { key, part, context, siblings } = event;
  const [value] = siblings.toSorted((a, b) => (writtenAt(a) < writtenAt(b) ? 1 : -1));
  // A delete has the time of the value that it removed, so it removes nothing newer.
  seen.set(key, { part, context, value, written: value ? writtenAt(value) : seen.get(key)?.written });
  return [key];
}

async function send(key, from, to) {
  const { part, value, written } = from.seen.get(key);
  const old = to.seen.get(key);
  if (value && !value.type && !(old?.written >= written)) {
    const { contentType, expires = 'never' } = value;
    const options = { context: causal(old?.context), contentType, expires, meta: { ...value.meta, written } };
    const { context } = await to.client.put(bucket, key, value.value, options);
    to.seen.set(key, { part: old?.part ?? part, context, value, written });
  } else if (!value && old?.value && old.written <= written) {
    const { context } = await to.client.delete(bucket, key, { context: causal(old.context) });
    to.seen.set(key, { ...old, context, value });
  }
}

/** Reads the current state of a cluster, before anything is copied. */
async function begin(side) {
  side.events = side.client.changes(bucket, { since: 'beginning' });
  const { partitions } = await side.client.cluster();
  for (const complete = new Set(); complete.size < partitions; ) {
    const { value: event } = await side.events.next();
    see(side, event);
    if (event.kind === 'complete') complete.add(event.part);
  }
}

async function follow(from, to) {
  for await (const event of from.events) for (const key of see(from, event)) await send(key, from, to);
}

await Promise.all([begin(here), begin(there)]);
for (const key of here.seen.keys()) await send(key, here, there);
for (const key of there.seen.keys()) await send(key, there, here);
await Promise.all([follow(here, there), follow(there, here)]);
