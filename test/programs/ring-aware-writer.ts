/**
 * Imports the client as users do. Writes each key of stdin (JSON) to the nodes of the arguments, and says which node
 * was asked for it.
 */
import { json } from 'node:stream/consumers';
import { QuorateClient } from 'quorate';
import { ClientError } from 'quorate/client-error';

const client = new QuorateClient(process.argv.slice(2), { ringAware: true });

/** Until the ring is known, the first node of the arguments is asked for everything. */
async function ringIsKnown(): Promise<void> {
  const nodes = new Set<string | undefined>();
  while (nodes.size < 2) nodes.add((await client.get('b', 'k')).facts.node);
}

try {
  const keys = (await json(process.stdin)) as readonly string[];
  await ringIsKnown();
  const asked: (string | undefined)[] = [];
  for (const key of keys) asked.push((await client.put('b', key, 'v')).facts.node);
  process.stdout.write(JSON.stringify(asked));
} catch (error) {
  process.stdout.write(error instanceof ClientError ? error.code : String(error));
}
