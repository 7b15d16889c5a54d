import type { NodeId } from '../core/ids.ts';
import type { Clock, PeerAddress } from '../ports.ts';
import { encodeFrame, FrameReader } from './frame.ts';
import { type Counterpart, encodeHello, HANDSHAKE_BYTES_MAX, type Identity, judgeAnswer } from './handshake.ts';
import { connectToPeer, type DialKey, dialKeysOf, type Encryption } from './peer-encryption.ts';

/** The asking process. */
export interface Asker extends Encryption {
  readonly self: Identity;
  readonly clock: Clock;
}

type Reply = Counterpart | 'silent' | undefined;

/**
 * Asks which process of the node responds at the address, over a separate connection, and resolves as `WhoIsThere` describes. `node` undefined asks
 * for any node.
 */
export async function askWhoIsThere(
  address: PeerAddress,
  node: NodeId | undefined,
  asker: Asker,
  withinMs: number,
  refused: (reason: string) => void = () => {},
): Promise<Reply> {
  const endMs = asker.clock.monotonicMs() + withinMs;
  let reason = '';
  for (const dialKey of dialKeysOf(asker)) {
    const reply = await ask(address, node, asker, dialKey, endMs - asker.clock.monotonicMs());
    if (reply === undefined || reply === 'silent' || 'from' in reply) return reply;
    reason = reply.refusal;
    if (!reply.mayTryOtherwise) break;
  }
  refused(reason);
  return undefined;
}

interface Refusal {
  readonly refusal: string;
  /** Whether the node there may accept another kind of connection. */
  readonly mayTryOtherwise: boolean;
}

function ask(
  address: PeerAddress,
  node: NodeId | undefined,
  { self, clock }: Asker,
  dialKey: DialKey,
  withinMs: number,
): Promise<Reply | Refusal> {
  return new Promise((resolve) => {
    const timer = clock.after(withinMs, () => end(socket.connecting ? undefined : 'silent'));
    const end = (reply: Reply | Refusal): void => {
      timer.cancel();
      socket.destroy();
      resolve(reply);
    };
    const reader = new FrameReader(HANDSHAKE_BYTES_MAX, (frame) => {
      const verdict = judgeAnswer(frame, self, node);
      if (verdict.kind === 'refused') end({ refusal: verdict.reason, mayTryOtherwise: false });
      else end(verdict.kind === 'accepted' ? verdict : undefined);
    });
    const socket = connectToPeer(address, dialKey, {
      ready: () => socket.write(encodeFrame(encodeHello(self, node, 'ask'))),
      refused: (refusal) => end({ refusal, mayTryOtherwise: true }),
    });
    socket.on('data', (chunk) => reader.push(chunk));
    socket.on('error', () => end(undefined));
    socket.on('close', () => end(undefined));
  });
}
