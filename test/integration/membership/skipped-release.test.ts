import { expect, it } from 'vitest';
import { logIndex } from '../../../src/core/ids.ts';
import { invariant } from '../../../src/core/invariant.ts';
import { PROTOCOL_VERSION, PROTOCOL_VERSION_MIN } from '../../../src/platform/rpc/protocol.ts';
import { OWN_VERSIONS } from '../../../src/platform/rpc/transport/handshake.ts';
import { upgradeObstacle } from '../../../src/replication/membership/joining/skipped-release.ts';
import { createCommand, History } from '../../support/cluster-states.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf } from '../../support/newcomers.ts';
import { put } from '../../support/requests.ts';

const [NOW, PREVIOUS, TOO_OLD] = [PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, PROTOCOL_VERSION_MIN - 1];
const NEVER_STARTED = 0;

it.each([
  ['in a rolling upgrade', [NOW, PREVIOUS, PREVIOUS], undefined],
  ['in a rolling upgrade with a member that has never started', [NOW, PREVIOUS, NEVER_STARTED], undefined],
  ['if a majority has skipped a release, and the rest is refused', [NOW, NOW, TOO_OLD], undefined],
  ['with three releases', [NOW, PREVIOUS, TOO_OLD], 'n3'],
  ['while the release of the other voter is unknown', [NOW, TOO_OLD, TOO_OLD], 'n2'],
])('the member that prevents writes %s: %j, %s', (_, protocols, expected) => {
  const { present } = new History(createCommand());
  const members = present.members.map((member, i) => {
    const protocol = protocols[i] ?? NEVER_STARTED;
    return { ...member, protocol, grant: logIndex(protocol === NEVER_STARTED ? 0 : 5 + i) };
  });
  expect(upgradeObstacle({ ...present, members })?.problem.split(' ')[0]).toBe(expected);
});

it('a node coordinates no writes while they could reach a member that is too old, and says why', async () => {
  const cluster = new InProcessCluster();
  cluster.versions.set('n2', { ...OWN_VERSIONS, latest: PREVIOUS });
  await cluster.start();
  const hasIncarnation = (id: string) => cluster.node(id).membership.servingState.actor !== undefined;
  await cluster.until(() => cluster.ids.every(hasIncarnation), 'grants');

  // As if n3 had been started with a release that is too old.
  const { metadata } = cluster.node('n1').membership;
  const n3 = memberOf(cluster, 'n3');
  invariant(metadata !== undefined && n3 !== undefined, 'the cluster runs');
  await cluster.stop('n3');
  const { id, store, starts, host, http, rpc } = n3;
  const incarnation = { member: id, store, start: 'old', attempts: starts, addresses: { host, http, rpc } };
  await cluster.settle(metadata.propose({ kind: 'grant', ...incarnation, protocol: TOO_OLD }, 5000));

  await cluster.stop('n1');
  await cluster.launch('n1');
  await cluster.pass(10_000);
  expect(hasIncarnation('n1')).toBe(false);
  await expect(cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v')))).rejects.toMatchObject({
    code: 'not-ready',
    details: { outcome: 'not_applied' },
  });
  expect(cluster.node('n1').api.health().problems).toContainEqual({
    problem: 'n3 last ran a release before 0.15.0, which would misread the writes of this one',
    effect: expect.any(String),
    action: expect.stringContaining('Start n3 with 0.15.0 or a later release'),
  });

  await cluster.stop('n2');
  cluster.versions.delete('n2');
  await cluster.launch('n2');
  await cluster.until(
    () => hasIncarnation('n1') && hasIncarnation('n2'),
    'grants without a node of the previous release',
  );
});
