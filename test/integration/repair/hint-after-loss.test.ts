import { expect, it } from 'vitest';
import { except, holds, KEY, started } from '../../support/damaged-records.ts';
import { isReply, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { put } from '../../support/requests.ts';

const PULLS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare];

/** A fallback's knowledge of an owner's disk is outdated once that disk is lost. */
it.each([false, true])(
  'a hint that counted is kept until its owner, which has lost its folder, has it (hint-until-durable; a question to it is lost: %s)',
  async (isLost) => {
    const setting = await started(5);
    const { cluster, partition, first, others, fallbacks } = setting;
    const [second = first, third = first] = others;
    const [fallback = first, idle = first] = fallbacks;
    const { api } = cluster.node(first);
    let neighbour = 'n0';
    for (let i = 0; api.ringOf('b', neighbour).partition !== partition; i++) neighbour = `n${i}`;
    await cluster.stop(idle);
    await cluster.stop(second);
    await cluster.pass(1000);
    await cluster.settle(api.keys.write(put(neighbour, 'earlier', { w: 3 })));
    expect(cluster.node(fallback).hints.count).toBe(1);

    // The second is back. Neither the fallback's hint reaches it yet, nor anything that it or the third requests.
    let isQuiet = true;
    let repliesLost = false;
    cluster.loses = (from, to, message) => {
      const method = requestMethod(message);
      if (from === fallback && to === second && method === METHOD.replicate) return isQuiet;
      if ((from === second || from === third) && PULLS.includes(method)) return isQuiet;
      if (from === first && to === third && method === METHOD.replicate) return isQuiet;
      return repliesLost && from === second && to === first && isReply(message);
    };
    await cluster.start([second]);
    await cluster.pass(3000);
    repliesLost = true;
    const written = cluster.node(first).api.keys.write(put('k', 'acknowledged', { w: 2, timeoutMs: 5000 }));
    written.catch(() => undefined);
    await cluster.pass(900);
    expect(holds(setting, second, 'acknowledged')).toBe(true);
    await cluster.crash(second);
    const { quorum } = await cluster.settle(written);
    expect(quorum).toMatchObject({ owners: 1, fallbacks: 1 });
    expect(cluster.node(fallback).hints.hintsOf(KEY).length).toBe(1);

    // Its disk is lost; and so is, for good, the first owner, after the write was acknowledged.
    cluster.wipe(second);
    await cluster.launch(second);
    await cluster.start([idle]);
    await cluster.until(() => cluster.node(second).membership.servingState.actor !== undefined, 'a grant');
    await cluster.pass(3000);
    await cluster.crash(first);
    await cluster.pass(3000);
    await except(setting, second, first);
    isQuiet = false;
    if (isLost)
      cluster.loses = (from, to, message) =>
        from === fallback && to === second && requestMethod(message) === METHOD.sync;
    await cluster.until(() => cluster.node(second).membership.catchUp.isDone, 'the second to have caught up');
    await cluster.pass(1500);
    cluster.loses = () => false;
    await cluster.pass(10_000);
    expect([second, third].map((node) => holds(setting, node, 'acknowledged'))).toEqual([true, true]);
  },
);
