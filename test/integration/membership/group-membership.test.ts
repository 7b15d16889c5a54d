/**
 * Rule rejoin-after-loss: a node may lose its place in the metadata group after it was granted a start, and before the
 * grant is on its disk.
 */

import { pack, unpack } from 'msgpackr';
import { beforeEach, describe, expect, it } from 'vitest';
import { ByteWriter } from '../../../src/core/bytes.ts';
import { partition } from '../../../src/core/ids.ts';
import { writeNotice } from '../../../src/platform/rpc/envelope.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft, noticeBody } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';

let cluster: InProcessCluster;
const membershipOf = (id: string) => cluster.node(id).membership;
const memberSeenBy = (id: string) => membershipOf(id).view?.state.members.find((member) => member.id === 'n2');
const isGranted = (): boolean => membershipOf('n2').servingState.actor !== undefined;
const whole = () => cluster.until(() => membershipOf('n2').servingState.mayCoordinate, 'n2 to have caught up');

/** The commit index in a message. */
function commitOf(message: Uint8Array): number {
  const body: unknown = isRaft(message) ? unpack(noticeBody(message)) : undefined;
  const isTelling = typeof body === 'object' && body !== null && 'commit' in body;
  return isTelling && typeof body.commit === 'number' ? body.commit : 0;
}

/** Makes the second node request a grant, and returns when it has been given one that is not on its disk yet. */
async function untilGrantedAndNotFlushed(query: () => void | Promise<void>): Promise<void> {
  const before = memberSeenBy('n1');
  const { commit } = membershipOf('n1').raftMetrics ?? { commit: 0 };
  // The node receives and flushes the entry, but does not learn yet that it is committed.
  cluster.loses = (_, to, message) => to === 'n2' && commitOf(message) > commit;
  await query();
  await cluster.until(() => memberSeenBy('n1') !== before, 'the grant');
  await cluster.pass(100);
  cluster.disk('n2').hold();
  cluster.loses = () => false;
  await cluster.until(() => memberSeenBy('n2')?.grant === memberSeenBy('n1')?.grant, 'n2 to hear of it');
}

/** Makes the second node believe that it has acknowledged more of the log than it has. */
async function loseLog(): Promise<void> {
  const { term = 0 } = membershipOf('n1').raftMetrics ?? {};
  const heartbeat = pack({ kind: 'heartbeat', from: 1, to: 2, term, commit: 1_000_000, round: 1 });
  cluster.send('n1', 'n2', writeNotice(new ByteWriter().varint(0), METHOD.raft, heartbeat).copy());
  await cluster.until(() => membershipOf('n2').metadata?.isStopped === true, 'n2 to take no further part');
}

beforeEach(async () => {
  cluster = new InProcessCluster();
  await cluster.start();
  expect(membershipOf('n1').leader).toBe('n1');
});

describe('a node that loses its place in the metadata group while its grant is flushed', () => {
  it('joins again when it has just started', async () => {
    await cluster.crash('n2');
    await untilGrantedAndNotFlushed(() => cluster.launch('n2'));
    await loseLog();
    cluster.disk('n2').release();
    await cluster.pass(1000);
    await cluster.until(isGranted, 'n2 to be granted');
    await whole();
    expect(memberSeenBy('n1')?.raft).not.toBe(2);
    expect(membershipOf('n2').metadata?.isStopped).toBe(false);
  });

  it('joins again while it runs, and does not write under that grant', async () => {
    await untilGrantedAndNotFlushed(() => membershipOf('n2').onLostWrite(partition(0)));
    await loseLog();
    expect(isGranted()).toBe(false);
    cluster.disk('n2').release();
    await cluster.until(isGranted, 'n2 to be granted');
    expect(memberSeenBy('n1')?.raft).not.toBe(2);
    await whole();
  });
});
