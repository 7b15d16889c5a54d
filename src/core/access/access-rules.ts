/**
 * Authorization as a pure decision. Everything that no rule allows is forbidden (default deny).
 *
 * 1. A rule for keys covers a bucket, or the keys of one that begin with a prefix. `*` covers all buckets.
 * 2. The right to write includes the right to read: responses to writes reveal the current value.
 * 3. A request for several keys is allowed only if one rule covers all of them, listed ranges included.
 */
export interface AccessRules {
  readonly read: readonly KeyScope[];
  readonly write: readonly KeyScope[];
  /** `/metrics`. */
  readonly metrics: boolean;
  /** The cluster, its buckets' settings, tokens and backups. Keys need rules of their own. */
  readonly admin: boolean;
}

export interface KeyScope {
  /** A bucket, or {@link ALL_BUCKETS}. */
  readonly bucket: string;
  /** Empty: all keys. */
  readonly prefix: string;
}

export const ALL_BUCKETS = '*';

/** The permission that a request needs. `prefix` is a whole key, or the common prefix of the request's keys. */
export type Permission =
  | { readonly kind: 'read' | 'write'; readonly bucket: string; readonly prefix: string }
  | { readonly kind: 'metrics' }
  | { readonly kind: 'admin' }
  /** To change access. Required even before the cluster is secured, since the changes stay afterwards. */
  | { readonly kind: 'access' };

export function isAllowed(rules: AccessRules, permission: Permission): boolean {
  if (permission.kind === 'metrics') return rules.metrics;
  if (permission.kind === 'admin' || permission.kind === 'access') return rules.admin;
  return covers(rules.write, permission) || (permission.kind === 'read' && covers(rules.read, permission));
}

function covers(scopes: readonly KeyScope[], { bucket, prefix }: KeyScope): boolean {
  const isWithin = (scope: KeyScope): boolean => scope.bucket === ALL_BUCKETS || scope.bucket === bucket;
  return scopes.some((scope) => isWithin(scope) && prefix.startsWith(scope.prefix));
}

export function describePermission(permission: Permission): string {
  if (permission.kind === 'read' || permission.kind === 'write') return `${permission.kind} ${formatScope(permission)}`;
  return permission.kind === 'metrics' ? 'metrics' : 'admin';
}

export function formatScope({ bucket, prefix }: KeyScope): string {
  return prefix === '' ? bucket : `${bucket}/${prefix}`;
}

/** Parses `carts`, `carts/eu/` or `*`. Does not check the bucket's name. */
export function parseScope(text: string): KeyScope {
  const slash = text.indexOf('/');
  return slash < 0 ? { bucket: text, prefix: '' } : { bucket: text.slice(0, slash), prefix: text.slice(slash + 1) };
}
