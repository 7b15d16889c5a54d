import { describe, expect, it } from 'vitest';
import type { BucketProperties, ConversionStage } from '../../../src/core/cluster/bucket-properties.ts';
import { errorOf, put, valuesOf } from '../../support/requests.ts';
import { startWithBucket } from '../../support/touches.ts';

const LINEARIZABLE = { conflict: 'refuse' } as const;

/** n2 has closed the bucket, and has found it empty. Its last step is delayed. */
async function duringConversion(properties: BucketProperties = {}) {
  const world = await startWithBucket(properties);
  const { cluster } = world;
  const step = (node: string, stage: ConversionStage) =>
    cluster.settle(
      cluster
        .node(node)
        .membership.proposals.changeBucket('b', { properties: LINEARIZABLE, merges: true, stage }, 2000),
    );
  await step('n2', 'closed');
  return { ...world, step };
}

describe('a conversion to linearizable (convert-when-empty)', () => {
  it.each([false, true])(
    'fails if the bucket has taken writes since its check (closed again: %s)',
    async (isClosed) => {
      const { cluster, api, write, read, step } = await duringConversion();
      const revert = async () => {
        await cluster.settle(api('n2').putBucket('b', {}, 2000));
        await cluster.pass(50);
      };
      await revert();
      await write(put('k', 'v'));
      if (isClosed) await step('n3', 'closed');
      expect(await errorOf(step('n2', 'opened'))).toMatchObject({ code: 'conflict' });
      await revert();
      expect(valuesOf(await read('k'))).toEqual(['v']);
    },
  );

  it('is neither completed nor permitted by a change of another property', async () => {
    const { cluster, api, step } = await duringConversion();
    await cluster.settle(api('n3').changeBucket('b', { ttl: '1h' }, 2000));
    expect(api('n3').consistency('b')).toBe('converting');
    expect(await errorOf(step('n3', 'opened'))).toMatchObject({ code: 'conflict' });
  });

  it.each([
    [{ ttl: '1h' }, { conflict: 'lww', r: 1, ttl: '1h' }],
    [{ conflict: 'siblings' }, { conflict: 'siblings', r: 1 }],
  ] as const)('undoes no concurrent change %j when it is reverted', async (changes, expected) => {
    const { cluster, api, step } = await duringConversion({ conflict: 'lww', r: 1 });
    await step('n1', 'closed');
    await cluster.settle(api('n3').changeBucket('b', changes, 2000));
    await step('n1', 'reverted');
    expect([api('n1').consistency('b'), api('n1').ownProperties('b')]).toEqual(['eventual', expected]);
  });

  it('succeeds for each of several concurrent requests', async () => {
    const { cluster, api } = await startWithBucket({});
    await cluster.settle(Promise.all(['n1', 'n2', 'n2', 'n3'].map((id) => api(id).putBucket('b', LINEARIZABLE, 2000))));
    expect(api('n1').consistency('b')).toBe('linearizable');
  });

  it('succeeds although another node begins or completes the same one', async () => {
    const { api, step } = await duringConversion();
    await step('n3', 'closed');
    await step('n2', 'opened');
    await step('n3', 'opened');
    expect(api('n1').consistency('b')).toBe('linearizable');
  });
});
