/** An entry of a later release in the metadata log, which this one cannot read. */

import { pack, unpack } from 'msgpackr';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { ByteWriter } from '../../../src/core/bytes.ts';
import { invariant } from '../../../src/core/invariant.ts';
import { writeNotice } from '../../../src/platform/rpc/envelope.ts';
import { PROTOCOL_VERSION, PROTOCOL_VERSION_MIN } from '../../../src/platform/rpc/protocol.ts';
import { encodeCommand, NEW_COMMANDS } from '../../../src/replication/membership/raft-group/command-codec.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft, noticeBody } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';

const LATER = pack({ kind: 'rename', from: 'old', to: 'new' });
const raftNotice = (body: object) => writeNotice(new ByteWriter().varint(0), METHOD.raft, pack(body)).copy();

let cluster: InProcessCluster;
const leader = () => cluster.node('n1').membership.leader ?? 'none';
const putBucket = (at: string, bucket: string) => cluster.node(at).api.putBucket(bucket, { r: 1 }, 5000);
const isFatal = (id: string) => cluster.until(() => cluster.fatal.has(id), `${id} to end`);

beforeEach(async () => {
  cluster = new InProcessCluster();
  await cluster.start();
});

it('ends a node, with what to do about it, and does so again when it is restarted', async () => {
  const followers = cluster.ids.filter((id) => id !== leader());
  // The leader behaves like one of a later release: the bucket's name stands for a command that is new there.
  cluster.loses = (from, to, message) => {
    if (!isRaft(message) || !Buffer.from(message).includes('later')) return false;
    const body = unpack(noticeBody(message));
    const isNew = ({ data }: { readonly data: Uint8Array }) => Buffer.from(data).includes('later');
    const entries = body.entries.map((entry: { data: Uint8Array }) =>
      isNew(entry) ? { ...entry, data: LATER } : entry,
    );
    cluster.send(from, to, raftNotice({ ...body, entries }));
    return true;
  };
  await cluster.settle(putBucket(leader(), 'later'));
  for (const id of followers) {
    await isFatal(id);
    const error = cluster.fatal.get(id);
    const why =
      /^this release cannot read entry \d+ of the metadata log: install the release that the other nodes run$/;
    expect(error).toMatchObject({ message: expect.stringMatching(why), exitCode: 2 });
    cluster.fatal.delete(id);
    await cluster.crash(id);
    await cluster.launch(id);
    await isFatal(id);
    expect(cluster.fatal.get(id)?.message).toMatch(why);
  }
});

it('is not accepted as a proposal by a leader of this release', async () => {
  const [follower = 'none'] = cluster.ids.filter((id) => id !== leader());
  const from = cluster.node(follower).membership.metadata?.id;
  const term = cluster.node(follower).membership.raftMetrics?.term;
  const to = cluster.node(leader()).membership.metadata?.id;
  cluster.send(follower, leader(), raftNotice({ kind: 'propose', from, to, term, data: LATER }));
  await cluster.settle(putBucket(follower, 'b'));
  await cluster.pass(1000);
  expect(cluster.fatal.size).toBe(0);
});

it('is proposed by nobody while a member cannot read it', async () => {
  Object.assign(NEW_COMMANDS, { locate: PROTOCOL_VERSION });
  onTestFinished(() => void Reflect.deleteProperty(NEW_COMMANDS, 'locate'));
  const old = cluster.ids.find((id) => id !== leader()) ?? 'none';
  const { metadata, view } = cluster.node(leader()).membership;
  const member = view?.state.members.find(({ id }) => id === old);
  invariant(member !== undefined && metadata !== undefined, 'the cluster runs');
  // As if the previous release had been started there.
  const { store, starts, host, http, rpc } = member;
  const incarnation = { kind: 'grant', member: member.id, store, addresses: { host, http, rpc } } as const;
  const before = { ...incarnation, start: 'earlier', attempts: starts, protocol: PROTOCOL_VERSION_MIN };
  await cluster.settle(metadata.propose(before, 5000));

  const origin = { member: member.id, start: 'earlier', sequence: 1 };
  const command = { kind: 'locate', origin, machine: 'm' } as const;
  const rejected = { code: 'conflict', message: expect.stringContaining(`start ${old} with it first`) };
  await expect(cluster.settle(metadata.propose(command, 5000))).rejects.toMatchObject(rejected);
  // A node that does not know of the earlier release yet may propose it: the leader refuses it.
  const [from, term] = [cluster.node(old).membership.metadata?.id, cluster.node(old).membership.raftMetrics?.term];
  cluster.send(
    old,
    leader(),
    raftNotice({ kind: 'propose', from, to: metadata.id, term, data: encodeCommand(command) }),
  );
  await cluster.pass(1000);
  expect(metadata.currentState?.members.map(({ machine }) => machine)).toEqual([undefined, undefined, undefined]);

  await cluster.settle(
    metadata.propose({ ...before, start: 'later', attempts: ['earlier'], protocol: PROTOCOL_VERSION }, 5000),
  );
  const again = { ...command, origin: { ...origin, start: 'later' } };
  expect((await cluster.settle(metadata.propose(again, 5000))).kind).toBe('done');
});

it('waits until every member knows it: each says with its grant what it knows', async () => {
  await cluster.until(
    () => cluster.ids.every((id) => cluster.node(id).membership.servingState.actor !== undefined),
    'grants',
  );
  const { members = [] } = cluster.node('n1').membership.view?.state ?? {};
  expect(members.map(({ protocol }) => protocol)).toEqual(members.map(() => PROTOCOL_VERSION));
});
