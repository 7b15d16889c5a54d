import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { eventually } from '../../support/eventually.ts';
import { TestClient } from '../../support/redis-server.ts';
import type { RealCluster } from './real-cluster.ts';

/** The buckets that {@link writeEveryKind} fills. */
export const KIND_BUCKETS = ['plain', 'last', 'exact', 'redis'] as const;

const members = (count: number, length: number): string[] =>
  Array.from({ length: count }, (_, i) => String(i).padEnd(length, '.'));

/** Writes a key of each kind with each prefix. All writes are on all owners afterwards. */
export async function writeEveryKind(cluster: RealCluster, prefixes: readonly string[]): Promise<void> {
  const client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  const redis = new TestClient(cluster.httpPort('n1'));
  const all = { w: 'all' } as const;
  await client.bucket('last').configure({ conflict: 'lww', ttl: '30d' });
  await client.bucket('exact').configure({ conflict: 'linearizable' });
  for (const prefix of prefixes) {
    const { context } = await client.get('plain', `${prefix}siblings`);
    await client.put('plain', `${prefix}siblings`, { json: ['milk'] }, { ...all, context, meta: { by: 'änn' } });
    await client.put('plain', `${prefix}siblings`, Uint8Array.of(0, 255), { ...all, context, ttl: '1h' });
    await client.put('plain', `${prefix}ü\u2028"\u{1f600}`, 'x'.repeat(100_000), all);
    await client.put('plain', `${prefix}deleted`, 'gone', all);
    await client.delete('plain', `${prefix}deleted`, all);
    await client.put('plain', `${prefix}expired`, 'gone', { ...all, ttl: '1s' });
    await client.counter('plain', `${prefix}counter`).increment(7, all);
    await client.set('plain', `${prefix}set`).add(['a', 'b'], all);
    await client.map('plain', `${prefix}map`).update({ name: 'Ada', visits: { increment: 2 } }, all);
    await client.put('last', `${prefix}session`, { json: { user: 7 } }, all);
    await client.put('exact', `${prefix}document`, { json: { balance: 10 } }, all);
    await client.counter('exact', `${prefix}tickets`).increment(3, all);
    const replies = await redis.ask(
      `SET ${prefix}string text EX 3600`,
      `HSET ${prefix}hash a 1 b 2`,
      `ZADD ${prefix}scores 1.5 ann 2 bob`,
      ['SADD', `${prefix}paged`, ...members(2000, 20)],
      ['RPUSH', `${prefix}pieces`, ...members(3000, 500)],
    );
    if (/^-/m.test(replies)) throw new Error(replies);
  }
  redis.close();
  await eventually(async () => (await client.get('plain', `${prefixes.at(-1)}expired`)).kind === 'missing');
}
