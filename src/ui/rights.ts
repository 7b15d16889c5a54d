/** The user's access rights. The node enforces them; the UI only hides what would be rejected. */
import type { TokenRights } from '../admin/api.ts';
import { isAllowed, parseScope } from '../core/access/access-rules.ts';
import { signal } from './signal.ts';

/** Undefined: full access, or not known yet. */
export const rights = signal<TokenRights | undefined>(undefined);

export function mayWrite(own: TokenRights | undefined, bucket: string, key: string): boolean {
  if (own === undefined) return true;
  const rules = { ...own, read: own.read.map(parseScope), write: own.write.map(parseScope) };
  return isAllowed(rules, { kind: 'write', bucket, prefix: key });
}

/** The buckets named in the rights, for users who may not list all of them. */
export function namedBuckets(own: TokenRights | undefined): readonly string[] {
  const scopes = [...(own?.read ?? []), ...(own?.write ?? [])].map(parseScope);
  return [...new Set(scopes.map(({ bucket }) => bucket))].filter((bucket) => bucket !== '*');
}
