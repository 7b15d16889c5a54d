import { describe, expect, it } from 'vitest';
import { errorOf, put, valuesOf } from '../../support/requests.ts';
import { startWithBucket } from '../../support/touches.ts';

const LINEARIZABLE = { conflict: 'refuse' } as const;

/** n2 has closed the bucket, and has found it empty. Its last step is delayed. */
async function duringConversion() {
  const world = await startWithBucket({});
  const { cluster } = world;
  const step = (node: string, stage: 'closed' | 'opened') =>
    cluster.settle(cluster.node(node).membership.proposals.putBucket('b', LINEARIZABLE, 2000, stage));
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
