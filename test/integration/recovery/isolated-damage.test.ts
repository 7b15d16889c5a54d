/** Damage that cannot be repaired yet, because an owner is down, fails only its own key (rule isolate-damage). */
import { describe, expect, it } from 'vitest';
import { objectStateKey } from '../../../src/storage/state/state-format.ts';
import { damagedAt, flip, KEY, started } from '../../support/damaged-records.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

describe.each(['siblings', 'refuse'] as const)('while an owner is down, in a bucket with conflict: %s', (conflict) => {
  it.each(['damaged', 'lost'] as const)('a %s record fails no other key of its partition', async (how) => {
    const setting = await started(3);
    const { cluster, partition, first, others } = setting;
    const [down = first] = others;
    const api = () => cluster.node(first).api;
    const read = async (key: string) => valuesOf(await cluster.settle(api().keys.get(get(key))));
    const names = Array.from({ length: 100 }, (_, i) => `key-${i}`);
    const neighbour = names.find((key) => api().ringOf('b', key).partition === partition) ?? '';
    await cluster.settle(api().putBucket('b', { conflict }, 5000));
    await cluster.pass(5000);
    for (const key of ['k', neighbour]) await cluster.settle(api().keys.write(put(key, 'before')));

    for (const id of [down, first]) await cluster.stop(id);
    if (how === 'lost') cluster.disk(first).state.spoil(objectStateKey(partition, KEY), undefined);
    else await flip(setting, first);
    await cluster.launch(first);
    await cluster.pass(10_000);

    expect(await errorOf(read('k'))).toMatchObject({ details: { retryable: true } });
    expect(await read(neighbour)).toEqual(['before']);
    await cluster.settle(api().keys.write(put(neighbour, 'after')));
    expect([await read(neighbour), damagedAt(setting)]).toEqual([['after'], 1]);

    await cluster.start([down]);
    await cluster.until(() => damagedAt(setting) === 0, 'the record to be restored');
    expect(await read('k')).toEqual(['before']);
  });
});
