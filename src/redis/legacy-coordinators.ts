/**
 * Fallbacks for a rolling upgrade: a key's coordinator may run release 0.5.0, which knows neither the condition
 * `unchanged` nor `UNTAKE`. This file can go once `PROTOCOL_VERSION_MIN` is 17.
 */
import type { Condition } from '../core/paxos/linearizable-write.ts';
import type { Service } from '../serving/service.ts';
import type { KeyCommand, Step } from './commands/command.ts';
import { COMMANDS_ON_KEYS } from './commands/table.ts';
import { sameValue } from './watched-key.ts';

const hasLegacyMember = ({ api }: Service): boolean => api.olderMember(17) !== undefined;

/** With such a member, `WATCH` compares only values: it misses a key that was created and deleted. */
export function compatibleCondition(service: Service, condition: Condition | undefined): Condition | undefined {
  if (condition?.kind !== 'unchanged' || !hasLegacyMember(service)) return condition;
  return sameValue(condition.hasValue ? condition.lastWrite : undefined);
}

/** With such a member, the wrapped command is sent on its own, and the size limit of values applies to it. */
export function compatibleUntake(service: Service, untake: Step): Step {
  if (!hasLegacyMember(service)) return untake;
  const [name = '', ...args] = untake.args;
  return { name, command: COMMANDS_ON_KEYS.get(name) as KeyCommand, args };
}
