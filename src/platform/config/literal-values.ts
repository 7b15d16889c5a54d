/** Finds settings that are taken literally, although their writer probably meant something else. */
import { fieldsOf, type Problem } from './config-checks.ts';
import { type Environment, INLINE_SECRET } from './environment.ts';

const NULL = 'null is read as that text, not as an absent value: for the default, leave the setting out';
const QUOTES = 'the quotes are part of the value: remove them, unless that is intended';
/** That of `nodes[0].data`. Aliases can make a file circular. */
const DEPTH_MAX = 3;

/** Warnings, each with its path. They never contain a value, which may be a secret. */
export function literalValues(settings: unknown, environment: Environment): readonly Problem[] {
  return [...warningsIn(settings, '', 0), ...warningsIn(environment[INLINE_SECRET], INLINE_SECRET, 0)];
}

function warningsIn(value: unknown, path: string, depth: number): readonly Problem[] {
  if (typeof value === 'string') {
    if (/^(?:null|Null|NULL)$/.test(value)) return [`${path}: ${NULL}`];
    // Unlike a shell, `docker --env-file` keeps them.
    return /^["']/.test(value) ? [`${path}: ${QUOTES}`] : [];
  }
  if (depth === DEPTH_MAX) return [];
  return Object.entries(fieldsOf(value)).flatMap(([key, inner]) => {
    const step = Array.isArray(value) ? `[${key}]` : `${path && '.'}${key}`;
    return warningsIn(inner, `${path}${step}`, depth + 1);
  });
}
