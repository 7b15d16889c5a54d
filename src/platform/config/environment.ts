/**
 * Environment variables for settings: `QUORATE_` and the name in cluster.yaml, in upper snake case. Settings of a node
 * apply to the one that runs here.
 *
 * `limits.valueBytes` is QUORATE_LIMITS_VALUE_BYTES, and `nodes[].data` is QUORATE_DATA. `secret` is
 * QUORATE_SECRET_FILE: QUORATE_SECRET is the secret itself.
 */
import { editsBetween } from '../../core/text/nearest-word.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = 'QUORATE_';
export const ID_VARIABLE = variableOf('nodes[].id');
export const INLINE_SECRET = `${PREFIX}SECRET`;
/** Set internally by the supervisor for the processes that it starts. */
const INTERNAL = `${PREFIX}SUPERVISOR`;

export function variableOf(path: string): string {
  if (path === 'secret') return `${INLINE_SECRET}_FILE`;
  const words = path.replace('nodes[].', '').replaceAll('.', '_').replace(/[A-Z]/g, '_$&');
  return `${PREFIX}${words.toUpperCase()}`;
}

export function namesNodes(environment: Environment): boolean {
  return ['nodes', 'nodes[].host', 'join'].some((path) => Boolean(environment[variableOf(path)]));
}

/** Whether the environment overrides how clients reach the nodes of a file. */
export function changesAccess(environment: Environment): boolean {
  return ['secret', 'tls', 'nodes[].http'].some((path) => Boolean(environment[variableOf(path)]));
}

/**
 * Variables that look like misspelled settings, or like settings with an extra word. Other variables are ignored, since
 * programs may use the same prefix. `paths`: all settings.
 */
export function unknownVariables(environment: Environment, paths: readonly string[]): readonly string[] {
  const known = [...paths.map(variableOf), INLINE_SECRET, INTERNAL];
  const isMistake = (name: string): boolean =>
    known.some((setting) => name.startsWith(`${setting}_`) || isMistyped(name.slice(PREFIX.length), setting));
  return Object.keys(environment).filter(
    (name) =>
      name.startsWith(PREFIX) &&
      !known.includes(name) &&
      !KUBERNETES.test(`${name}=${environment[name]}`) &&
      isMistake(name),
  );
}

function isMistyped(word: string, setting: string): boolean {
  const edits = editsBetween(word, setting.slice(PREFIX.length));
  return edits <= 2 && edits * 2 <= word.length;
}

/**
 * Matches the variables that Kubernetes sets in every container for each service: one called `quorate` yields
 * QUORATE_SERVICE_HOST, QUORATE_PORT=tcp://10.0.0.1:8081 and more. A port that is just a number is a mistake.
 */
const KUBERNETES =
  /^\w+_(?:SERVICE_HOST|SERVICE_PORT(?:_\w+)?|PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?)=|^\w+_PORT=\w+:\/\//;
