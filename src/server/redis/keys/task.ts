import type { Semaphore } from '../../../core/semaphore.ts';
import type { Bearer } from '../../serving/guard.ts';
import type { RequestDeadline } from '../../serving/request-deadline.ts';
import type { Service } from '../../serving/service.ts';
import type { Step } from '../commands/command.ts';
import type { Reply, RespVersion } from '../protocol/reply.ts';
import type { Buckets } from './buckets.ts';

/** A step with the key that it applies to, and the callback for its reply. */
export interface Task extends Step {
  readonly target: Target;
  onReply(reply: Reply): void;
}

/**
 * A key, and the connection's login and settings when the command arrived. Later commands may change those before it
 * runs. It can wait behind a blocked command for hours, so its token is checked again when it begins.
 */
export interface Target extends Bearer {
  readonly bucket: string;
  readonly key: string;
  readonly version: RespVersion;
  /** Reads query only one owner, and may be stale. */
  readonly isReadOnly: boolean;
  readonly deadline: RequestDeadline;
}

export const keyIdOf = ({ bucket, key }: Target): string => `${bucket}\0${key}`;

export interface GroupDeps {
  readonly service: Service;
  readonly buckets: Buckets;
  /** Limits the memory of the long replies that are being built, for all connections together. */
  readonly longReplies: Semaphore;
  /** Whether the client has closed its side of the connection. It may still be waiting for replies. */
  readonly isClientClosed: () => boolean;
  /** Is told after each write how many owners have acknowledged it, for `WAIT`. */
  readonly written: (owners: number) => void;
}

export function bytesOf(args: readonly string[]): number {
  let bytes = 0;
  for (const arg of args) bytes += arg.length;
  return bytes;
}
