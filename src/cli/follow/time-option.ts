import type { Command } from 'commander';
import { parseDurationMs } from '../../platform/config/units.ts';

export interface GivenTime {
  readonly ms: number;
  readonly isAbsolute: boolean;
}

export const AT_HELP =
  'the moment of a continuous backup, such as 2030-05-01T12:00:00Z or 10m (ago); default: the latest';

const EXPECTED = 'Expected a time with its zone, such as 2030-05-01T12:00:00Z, or how long ago, such as 10m.';

/**
 * A `preAction` hook that turns the text of each `<time>` option into a {@link GivenTime}. A parser of the option could
 * not wait for an import, so every command would load the date library.
 */
export async function readTimeOptions(command: Command): Promise<void> {
  for (const option of command.options.filter(({ flags }) => flags.endsWith('<time>'))) {
    const text: string | undefined = command.getOptionValue(option.attributeName());
    if (text === undefined) continue;
    const time = await givenTime(text);
    if (time === undefined) command.error(`option '${option.flags}' argument '${text}' is invalid. ${EXPECTED}`);
    command.setOptionValue(option.attributeName(), time);
  }
}

async function givenTime(text: string): Promise<GivenTime | undefined> {
  const agoMs = parseDurationMs(text);
  if (agoMs !== undefined) return agoMs <= Date.now() ? { ms: Date.now() - agoMs, isAbsolute: false } : undefined;
  const ms = (await import('../load/written-time.ts')).readZonedTime(text);
  return ms === undefined ? undefined : { ms, isAbsolute: true };
}
