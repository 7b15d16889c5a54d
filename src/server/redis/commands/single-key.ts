import { BIT_COMMANDS } from './bits.ts';
import type { KeyCommand, KeyCommands } from './command.ts';
import { EXPIRY_COMMANDS } from './expiry.ts';
import { FIELD_EXPIRY_COMMANDS } from './field-expiry.ts';
import { HASH_COMMANDS } from './hashes.ts';
import { KEY_COMMANDS } from './keys.ts';
import { LIST_COMMANDS } from './lists.ts';
import { SET_COMMANDS } from './sets.ts';
import { SORT_COMMANDS } from './sort.ts';
import { SORTED_SET_COMMANDS } from './sorted-sets.ts';
import { STRING_COMMANDS } from './strings.ts';

/**
 * All single-key commands, by upper-case name. The key's coordinator applies them, and may run the previous release.
 * So a new command must be rejected until every member supports it.
 */
export const COMMANDS_ON_KEYS: ReadonlyMap<string, KeyCommand> = new Map(
  Object.entries({
    ...STRING_COMMANDS,
    ...BIT_COMMANDS,
    ...KEY_COMMANDS,
    ...EXPIRY_COMMANDS,
    ...HASH_COMMANDS,
    ...FIELD_EXPIRY_COMMANDS,
    ...SET_COMMANDS,
    ...SORTED_SET_COMMANDS,
    ...LIST_COMMANDS,
    ...SORT_COMMANDS,
  } satisfies KeyCommands),
);
