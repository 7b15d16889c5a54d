import type { NodeId } from '../../../core/ids.ts';
import type { Clock, PeerAddress } from '../../contracts/ports.ts';
import { encodeFrame, FrameReader } from './frame.ts';
import {
  checkReply,
  encodeHello,
  HANDSHAKE_BYTES_MAX,
  type Identity,
  NOT_A_HANDSHAKE,
  type RemoteIdentity,
} from './handshake.ts';
import { connectToPeer, type DialKey, dialKeysOf, type Encryption } from './peer-encryption.ts';

export interface Dialer extends Encryption {
  readonly self: Identity;
  readonly clock: Clock;
}

type Reply = RemoteIdentity | 'silent' | undefined;

/** Identifies the process at the address, over a separate connection. `node` undefined accepts any node. */
export async function identifyPeer(
  address: PeerAddress,
  node: NodeId | undefined,
  dialer: Dialer,
  withinMs: number,
  rejected: (reason: string) => void = () => {},
): Promise<Reply> {
  const endMs = dialer.clock.monotonicMs() + withinMs;
  let reason = '';
  for (const dialKey of dialKeysOf(dialer)) {
    const reply = await probe(address, node, dialer, dialKey, endMs - dialer.clock.monotonicMs());
    if (reply === undefined || reply === 'silent' || 'from' in reply) return reply;
    reason = reply.rejection;
    if (!reply.mayTryOtherKey) break;
  }
  rejected(reason);
  return undefined;
}

interface ProbeRejection {
  readonly rejection: string;
  /** Whether the node there may accept another kind of connection. */
  readonly mayTryOtherKey: boolean;
}

function probe(
  address: PeerAddress,
  node: NodeId | undefined,
  { self, clock }: Dialer,
  dialKey: DialKey,
  withinMs: number,
): Promise<Reply | ProbeRejection> {
  return new Promise((resolve) => {
    const timer = clock.after(withinMs, () => end(socket.connecting ? undefined : 'silent'));
    const end = (reply: Reply | ProbeRejection): void => {
      timer.cancel();
      socket.destroy();
      resolve(reply);
    };
    const reader = new FrameReader(HANDSHAKE_BYTES_MAX, (frame) => {
      const verdict = checkReply(frame, self, node);
      if (verdict.kind === 'refused') end({ rejection: verdict.reason, mayTryOtherKey: false });
      else end(verdict.kind === 'accepted' ? verdict : undefined);
    });
    const socket = connectToPeer(address, dialKey, {
      ready: () => socket.write(encodeFrame(encodeHello(self, node, 'identify'))),
      rejected: (rejection) => end({ rejection, mayTryOtherKey: true }),
    });
    socket.on('data', (chunk) => {
      if (!reader.push(chunk)) end({ rejection: NOT_A_HANDSHAKE, mayTryOtherKey: false });
    });
    socket.on('error', () => end(undefined));
    socket.on('close', () => end(undefined));
  });
}
