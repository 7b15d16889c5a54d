/** Channels belong to a bucket, and follow its rights as if they were its keys. */

import type { Bearer } from '../../serving/guard.ts';
import type { Service } from '../../serving/service.ts';
import { CommandError } from '../commands/command-error.ts';
import type { Session } from '../connection/session.ts';
import { isSentinelChannel } from '../sentinel/events.ts';

/** A client's identity when it sent a command. Later commands may log in again. */
export interface ChannelUser extends Bearer {
  readonly bucket: string;
}

const CHANNEL_BYTES_MAX = 2048;

export const channelUserOf = ({ channelBucket: bucket, token, auth }: Session): ChannelUser => ({
  bucket,
  token,
  auth,
});

/** `prefix`: a channel, or what all channels in question begin with. Errors: `ERR`; `unauthorized`, `forbidden`. */
export function checkChannel({ guard }: Service, user: ChannelUser, kind: 'read' | 'write', prefix: string): void {
  if (prefix.length > CHANNEL_BYTES_MAX)
    throw new CommandError(`ERR a channel can have at most ${CHANNEL_BYTES_MAX} bytes`);
  if (kind === 'write' && isSentinelChannel(prefix))
    throw new CommandError(`ERR the channel ${prefix} is reserved for the events of Sentinel`);
  guard?.check(user, () => ({ kind, bucket: user.bucket, prefix: Buffer.from(prefix, 'latin1').toString() }));
}
