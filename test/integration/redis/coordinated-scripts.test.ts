import { expect, it } from 'vitest';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { decodeReplies, repliesFromShortReply } from '../../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { EVAL } from '../../../src/server/redis/scripts/lua-command.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isReply } from '../../support/messages.ts';
import { get } from '../../support/requests.ts';

async function startedWith(cluster: InProcessCluster): Promise<void> {
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('redis', { conflict: 'refuse' }, 2000));
  await cluster.pass(50);
}

it('a script is not run twice if its answer is lost with a node, and still has it', async () => {
  const cluster = new InProcessCluster({ partitions: 2 });
  await startedWith(cluster);
  const script = 'redis.call("RPUSH", KEYS[1], tostring({}), math.random()) return redis.call("LLEN", KEYS[1])';
  const change = updateOf([{ name: 'EVAL', command: EVAL, args: [script, 'k'] }], { version: 2, seed: 0 }, 1000);
  const terms = { timeoutMs: 2000, context: undefined, returnValue: false };
  const [first = 'n1'] = cluster.node('n1').api.ringOf('redis', 'k').preferenceList;
  const asked = cluster.ids.find((id) => id !== first) ?? 'n1';
  let isLost = false;
  cluster.loses = (from, to, message) => {
    isLost ||= from === first && to === asked && isReply(message);
    return isLost && from === first && to === asked;
  };
  const written = cluster.node(asked).api.keys.write({ bucket: 'redis', key: 'k', change, ...terms });
  await cluster.pass(1500);
  const { updated } = await cluster.settle(written);
  const { reply, shortReply = 0 } = updated ?? {};
  const replies = reply === undefined ? repliesFromShortReply(shortReply, 1) : decodeReplies(reply);
  expect([isLost, ...replies.map((reply) => encodeReply(reply, 2))]).toEqual([true, ':2\r\n']);
  cluster.loses = () => false;
  const { siblings } = await cluster.settle(cluster.node('n2').api.keys.get(get('k', { bucket: 'redis' })));
  expect(JSON.parse(Buffer.from(siblings[0]?.value ?? []).toString())).toHaveLength(2);
});
