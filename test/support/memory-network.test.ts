import type { NodeId } from '../../src/core/ids.ts';
import type { PeerAddress } from '../../src/platform/contracts/ports.ts';
import { ManualClock } from './manual-clock.ts';
import { addressOf, MemoryNetwork } from './memory-network.ts';
import { type ContractNetwork, transportContract } from './transport-contract.ts';

const QUEUE_BYTES_MAX = 1024 * 1024;
const STEPS_MAX = 1_000;

transportContract('the memory transport', async (): Promise<ContractNetwork> => {
  const clock = new ManualClock();
  const network = new MemoryNetwork(clock, QUEUE_BYTES_MAX);
  const addresses = new Map<NodeId, PeerAddress>();
  return {
    queueBytesMax: QUEUE_BYTES_MAX,
    transport: async (node, hasMoved = false) => {
      const address = hasMoved ? { host: `new ${node}`, port: 1 } : addressOf(node);
      addresses.set(node, address);
      return network.transport(node, address);
    },
    addresses: () => addresses,
    unusedAddress: async () => ({ host: 'nowhere', port: 1 }),
    until: async (condition) => {
      for (let step = 0; !condition(); step++) {
        if (step === STEPS_MAX) throw new Error('what was waited for did not happen');
        clock.advance(1);
        await undefined;
      }
    },
    close: async () => {},
  };
});
