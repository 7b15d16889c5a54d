/** Who may use the cluster. Part of the cluster state, so all nodes know the same tokens. */
import type { AccessRules } from '../access/access-rules.ts';

export interface ClusterAccess {
  /** Whether the cluster is secured: clients need HTTPS and a token, and nodes the secret. Irreversible. */
  readonly isClosed: boolean;
  readonly tokens: readonly AccessToken[];
}

export interface AccessToken {
  /** The public part of the token, which identifies it. */
  readonly id: string;
  readonly name: string;
  /** SHA-256 of the token, as hexadecimal text. The token itself is random, so nobody can guess it from this. */
  readonly digest: string;
  readonly rules: AccessRules;
}

export type AccessChange =
  | { readonly kind: 'close' }
  | { readonly kind: 'add'; readonly token: AccessToken }
  | { readonly kind: 'remove'; readonly name: string };

export const UNSECURED: ClusterAccess = { isClosed: false, tokens: [] };
export const TOKENS_MAX = 10_000;
/** The maximum total length of the buckets and prefixes in all rules, since every snapshot has them. */
const RULE_CHARS_MAX = 1024 * 1024;

/** Returns the access after the change, or a human-readable reason why it is impossible. */
export function changedAccess(access: ClusterAccess, change: AccessChange): ClusterAccess | string {
  const { tokens } = access;
  if (change.kind === 'close') return { ...access, isClosed: true };
  if (change.kind === 'remove') {
    const left = tokens.filter(({ name }) => name !== change.name);
    return left.length === tokens.length ? `there is no token ${change.name}` : { ...access, tokens: left };
  }
  if (tokens.some(({ name }) => name === change.token.name)) return `there is a token ${change.token.name} already`;
  if (tokens.some(({ id }) => id === change.token.id)) return 'another token has this id';
  const changed = [...tokens, change.token];
  if (changed.length > TOKENS_MAX) return `at most ${TOKENS_MAX} tokens`;
  const chars = changed.reduce((sum, { rules }) => sum + charsOf(rules), 0);
  return chars <= RULE_CHARS_MAX ? { ...access, tokens: changed } : 'the rules of all tokens are too long together';
}

function charsOf({ read, write }: AccessRules): number {
  return [...read, ...write].reduce((sum, { bucket, prefix }) => sum + bucket.length + prefix.length, 0);
}

/** An earlier access, without what has been taken away by the time of a later one. */
export function withoutRevoked(earlier: ClusterAccess, later: ClusterAccess): ClusterAccess {
  const valid = new Set(later.tokens.map(({ digest }) => digest));
  const tokens = earlier.tokens.filter(({ digest }) => valid.has(digest));
  return { isClosed: earlier.isClosed || later.isClosed, tokens };
}
