/**
 * A replica that is rebuilt from others keeps the receipts that it finds, even those of values that were replaced (rule
 * idempotent-retries).
 */

import { expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { damage, type Setting, started } from '../../support/damaged-records.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const COPIES: readonly unknown[] = [
  METHOD.sync,
  METHOD.missing,
  METHOD.compare,
  METHOD.hint,
  METHOD.replicate,
  METHOD.replicateAll,
];

const LOSSES = {
  async folder({ cluster, first }: Setting) {
    await cluster.crash(first);
    cluster.wipe(first);
  },
  record: damage,
};

it.each([
  ['folder', 0],
  ['folder', 1],
  ['record', 0],
] as const)('an owner that has lost its %s recognises a retry as soon as it serves (order %i)', async (loss, order) => {
  const setting = await started(3);
  const { cluster, first, others } = setting;
  const [witness = '', behind = ''] = order === 0 ? others : others.toReversed();
  const write = (node: string, name: string, more: Partial<WriteRequest> = {}) =>
    cluster.settle(cluster.node(node).api.keys.write(put('k', name, { idempotencyKey: name, ...more })));
  const onlyCopies = (isAllowed: (from: string, to: string) => boolean): void => {
    cluster.loses = (from, to, message) => COPIES.includes(requestMethod(message)) && !isAllowed(from, to);
  };
  onlyCopies((from, to) => from !== behind && to !== behind);
  await write(first, 'one');
  await write(first, 'two');
  // The context of a retry lacks the receipt of `one`, and so does the write that replaces `two` with it.
  const { context } = await write(first, 'two');
  await write(behind, 'last', { context, w: 1 });

  await LOSSES[loss](setting);
  onlyCopies((from) => loss === 'folder' && from === first);
  await cluster.start([first]);
  const { recovery, membership } = cluster.node(first);
  await cluster.until(() => (loss === 'folder' ? membership.catchUp.isDone : recovery.restored > 0), 'the repair');
  await cluster.crash(witness);
  cluster.loses = () => false;
  await write(first, 'one');
  expect(valuesOf(await cluster.settle(cluster.node(first).api.keys.get(get('k'))))).toEqual(['last']);
});
