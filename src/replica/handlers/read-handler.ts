import type { Clock, Store } from '../../contracts/ports.ts';
import { ByteWriter } from '../../core/bytes.ts';
import { decodeContainer } from '../../core/causality/container.ts';
import { hasTouch } from '../../core/causality/touch.ts';
import type { Permissions } from '../../membership/permissions.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import { readReadRequest, writeReadDigest, writeReadReply } from '../../rpc/protocol.ts';
import type { Replicas } from '../replicas.ts';
import type { Admit } from './admission.ts';

export interface ReadHandlerDeps {
  readonly replicas: Replicas;
  readonly store: Store;
  readonly clock: Clock;
  readonly admit: Admit;
  readonly permissions: Permissions;
  readonly digestBytes?: number | undefined;
}

/** Containers up to this size are sent in full even to a digest read: a second request would cost more. */
const DIGEST_BYTES = 1024;

/**
 * Serves another node's read with this replica's clock and stored container, once both are durable (rule
 * reply-after-flush).
 */
export function readHandler(deps: ReadHandlerDeps): RequestHandler {
  const { replicas, store, clock, admit, permissions, digestBytes = DIGEST_BYTES } = deps;
  const out = new ByteWriter();
  return (body, request) => {
    const address = readReadRequest(body);
    const { partition, partial, digest } = address;
    admit(partial ? 'readPartial' : 'read', address);
    const servesPartial = partial && permissions.isCatchingUp(partition) && permissions.acceptsWrites(partition);
    return servesPartial || permissions.isReadable(partition) ? respond() : respondWhenReadable();

    async function respond(): Promise<void> {
      const snapshot = replicas.read(address);
      if (snapshot.sequence !== 0) await store.durable(snapshot.sequence, replicas.ownership.durability(address.epoch));
      const { stored } = snapshot;
      const large = digest && stored !== undefined && stored.length > digestBytes ? decodeContainer(stored) : undefined;
      if (large?.siblings.every(({ version }) => !hasTouch(version))) writeReadDigest(out.reset(), snapshot, large);
      else writeReadReply(out.reset(), snapshot, stored);
      request.reply(out.view());
    }

    /** Times out with the request. */
    function respondWhenReadable(): Promise<void> {
      return new Promise((resolve, reject) => {
        const cancel = permissions.whenReadable(partition, () => {
          timer.cancel();
          respond().then(resolve, reject);
        });
        const timer = clock.after(request.deadlineMs - clock.monotonicMs(), () => {
          cancel();
          resolve();
        });
      });
    }
  };
}
