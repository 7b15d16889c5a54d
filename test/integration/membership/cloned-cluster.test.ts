/** Rule clones-stay-apart: a staging cluster runs on copies of the folders of production, at other addresses. */
import { beforeEach, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf, nodeIn, writeFile } from '../../support/newcomers.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

let production: InProcessCluster;
let staging: InProcessCluster;

beforeEach(async () => {
  production = new InProcessCluster();
  staging = new InProcessCluster({ beside: production });
  await production.start();
  await production.settle(production.node('n1').api.keys.write(put('order', 'real', { w: 'all' })));
  for (const id of production.ids) await production.stop(id);
  for (const id of production.ids) staging.restore(id, production.disk(id).copy());
  await production.start();
});

/** Each member of production is down for a while, so that a clone could take its place. */
async function expectProductionUntouched(): Promise<void> {
  for (const id of production.ids) {
    await production.stop(id);
    await production.pass(3000);
    await production.start([id]);
  }
  await production.pass(15_000);
  for (const id of production.ids) {
    expect(valuesOf(await production.settle(production.node(id).api.keys.get(get('order', { r: 1 }))))).toEqual([
      'real',
    ]);
    expect(memberOf(production, id, 'n1')?.rpc).toBe(nodeIn(production.configs.get(id) ?? production.config, id).rpc);
  }
  expect([...production.fatal, ...staging.fatal]).toEqual([]);
}

const deleteAtStaging = () => staging.settle(staging.node('n1').api.keys.write(remove('order', { w: 2 })));

it('runs by itself', async () => {
  await staging.start();
  await deleteAtStaging();
  await expectProductionUntouched();
});

it('neither dials nor shows the address of a member whose clone never starts, even after a restart', async () => {
  const nodes = staging.config.nodes.slice(0, 2);
  for (const { id } of nodes) staging.configs.set(id, { ...staging.config, nodes });
  await staging.start(['n1', 'n2']);
  for (const id of ['n1', 'n2']) await staging.stop(id);
  await staging.start(['n1', 'n2']);
  await deleteAtStaging();
  expect(memberOf(staging, 'n3', 'n1')).toMatchObject({ host: '', http: 0 });
  await expectProductionUntouched();
});

it('does not dial an address that only the later one of two copies has', async () => {
  for (const id of ['n1', 'n3']) await production.stop(id);
  writeFile(production, 'n3', ['n2'], { rpc: 9999 });
  await production.start(['n3']);
  await production.stop('n2');
  for (const id of ['n1', 'n2']) staging.restore(id, production.disk(id).copy());
  await production.start(['n1', 'n2']);
  await staging.start(['n1', 'n2']);
  expect(staging.ids.slice(0, 2).map((id) => memberOf(staging, 'n3', id)?.rpc)).not.toContain(9999);
  await deleteAtStaging();
  await expectProductionUntouched();
});

it('keeps a node with an empty folder from the addresses in the log that it replays', async () => {
  await staging.start();
  await staging.stop('n2');
  staging.wipe('n2');
  await production.stop('n2');
  await staging.start(['n2']);
  await staging.pass(3000);
  expect(staging.log.filter((line) => line.includes('two clusters'))).toEqual([]);
  expect(staging.store('n2').meta('former-addresses')).toEqual(staging.store('n1').meta('former-addresses'));
  await production.start(['n2']);
  await deleteAtStaging();
  await expectProductionUntouched();
});

it('does not take the place of its original if its file names no other node, and says what to do', async () => {
  writeFile(staging, 'n2', [], { rpc: nodeIn(staging.config, 'n2').rpc });
  await staging.launch('n2');
  await expectProductionUntouched();
  expect(staging.node('n2').membership.servingState.actor).toBeUndefined();
  expect(staging.log.join('\n')).toContain('If a member has not moved, list it under `nodes`');
});
