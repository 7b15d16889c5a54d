/** `PUBSUB`. It counts the subscribers of all nodes, which together act as one Redis. */

import type { Service } from '../../serving/service.ts';
import { CommandError, unknownSubcommand, WrongArity } from '../commands/command-error.ts';
import { glob } from '../commands/glob.ts';
import type { Reply } from '../protocol/reply.ts';
import { type ChannelUser, checkChannel } from './channel-rights.ts';
import type { CensusQuery, SubscriptionKind } from './messages.ts';
import type { Relay } from './relay.ts';

/** Checks the command, and returns its work. Errors: {@link CommandError}; `unauthorized`, `forbidden`. */
export function introspection(
  service: Service,
  relay: Relay,
  user: ChannelUser,
  [word = '', ...args]: readonly string[],
): () => Promise<Reply> {
  const name = word.toUpperCase();
  const kind: SubscriptionKind = name === 'NUMPAT' ? 'pattern' : name.startsWith('SHARD') ? 'shard' : 'channel';
  const census = (query: Partial<CensusQuery>) => {
    service.recheckPermission(user);
    return relay.census({ bucket: user.bucket, kind, names: [], pattern: '*', ...query });
  };
  switch (name) {
    case 'CHANNELS':
    case 'SHARDCHANNELS': {
      const [pattern = '*', more] = args;
      if (more !== undefined) throw new WrongArity(`pubsub|${name}`);
      checkChannel(service, user, 'read', glob(pattern).prefix);
      return async () => [...(await census({ pattern })).keys()];
    }
    case 'NUMSUB':
    case 'SHARDNUMSUB':
      for (const channel of args) checkChannel(service, user, 'read', channel);
      return async () => {
        const counts = args.length === 0 ? undefined : await census({ names: args });
        return args.flatMap((channel) => [channel, counts?.get(channel) ?? 0]);
      };
    case 'NUMPAT':
      if (args.length > 0) throw new WrongArity('pubsub|numpat');
      checkChannel(service, user, 'read', '');
      return async () => (await census({})).size;
    default:
      throw unknownSubcommand('PUBSUB', word.slice(0, 64));
  }
}
