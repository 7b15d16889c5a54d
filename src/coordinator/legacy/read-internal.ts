import type { Container } from '../../core/causality/container.ts';
import type { GetRequest } from '../api.ts';
import { drive } from '../driver/driver.ts';
import { channelsOf, planRead, type ReadDeps } from '../eventual/eventual-reads.ts';
import { ReadMachine, type ReadOutcome } from '../eventual/read-machine.ts';

/** Reads as for a client, but returns the filled container, for this node's own use. */
export function readInternal(deps: ReadDeps, request: GetRequest): Promise<Container> {
  return new Promise((resolve, reject) => {
    const machine = new ReadMachine(planRead(deps, request));
    const done = ({ container }: ReadOutcome): void => resolve(container);
    drive(deps, { machine, channels: channelsOf(deps), timeoutMs: request.timeoutMs, done, failed: reject });
  });
}
