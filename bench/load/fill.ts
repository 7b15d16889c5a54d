import { randomValues } from '../stores/store.ts';
import { type Client, connectClients } from './client.ts';
import { type MeasureOptions, TIMEOUT_MS } from './measure.ts';
import { keyName } from './operations.ts';

type FillOptions = Pick<MeasureOptions, 'store' | 'addresses' | 'write' | 'connections' | 'keys' | 'valueBytes'>;

const PROGRESS_MS = 100;
const ATTEMPTS = 20;

/**
 * Writes every key once: key-0 to key-(keys - 1). A write that fails is repeated; rejects when one fails too often.
 * `onProgress` is called about ten times a second.
 */
export async function fill(options: FillOptions, onProgress?: (written: number) => void): Promise<void> {
  const { store, addresses, write, connections, keys, valueBytes } = options;
  // Nothing is read.
  const session = { read: write, write, nextValue: randomValues(valueBytes), timeoutMs: TIMEOUT_MS };
  const clients = await connectClients({ store, addresses, session }, Math.min(connections, keys));
  let next = 0;
  const timer = setInterval(() => onProgress?.(next), PROGRESS_MS);
  const writeNext = async (client: Client): Promise<void> => {
    while (next < keys) await writeKey(client, keyName(next++));
  };
  try {
    await Promise.all(clients.map(writeNext));
    onProgress?.(keys);
  } finally {
    clearInterval(timer);
    for (const client of clients) client.close();
  }
}

async function writeKey(client: Client, key: string): Promise<void> {
  let failure = await client.run({ kind: 'update', key });
  for (let attempt = 1; failure !== undefined && attempt < ATTEMPTS; attempt++) {
    await new Promise((resolve) => setTimeout(resolve, attempt * 10));
    failure = await client.run({ kind: 'update', key });
  }
  if (failure !== undefined) throw new Error(`cannot write ${key}: ${failure}, ${ATTEMPTS} times`);
}
