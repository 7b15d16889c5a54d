import { parseDocument } from 'yaml';
import { firstLine, messageOf } from '../contracts/errors.ts';

export interface ParsedYaml {
  readonly raw?: unknown;
  readonly problems?: readonly string[];
}

/** Parses YAML, but leaves scalars as text: a cluster called 2026 or 1.10 is not a number. The schema converts each. */
export function parseYaml(text: string): ParsedYaml {
  const document = parseDocument(text, { schema: 'failsafe', logLevel: 'error' });
  const problems = [...document.errors, ...document.warnings].map((error) => firstLine(error.message));
  if (problems.length > 0) return { problems };
  try {
    return { raw: document.toJS({ reviver: withoutEmpty }) };
  } catch (error) {
    // Aliases are resolved only here: one may be undefined, or nested ones may expand to more than fits into memory.
    return { problems: [messageOf(error)] };
  }
}

/** A key without a value, or with only a comment, counts as absent. */
function withoutEmpty(_key: unknown, value: unknown): unknown {
  return value === '' ? undefined : value;
}
