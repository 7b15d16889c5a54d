import type { ClusterAccess } from '../../core/cluster/access.ts';

const NAMED_MAX = 20;

/** Lists the tokens of a restored cluster, since some may have been revoked after the backup. Empty if none. */
export function restoredTokensNotice({ tokens, isClosed }: ClusterAccess, command: 'restore' | 'recover'): string {
  if (tokens.length === 0) return '';
  const names = tokens.slice(0, NAMED_MAX).map(({ name }) => name);
  const more = tokens.length > NAMED_MAX ? ` and ${tokens.length - NAMED_MAX} more` : '';
  const open = isClosed
    ? ''
    : 'The cluster is unsecured, as it was then. If it was secured since, run `quorate close`.\n';
  return `These tokens work, even if they were removed since: ${names.join(', ')}${more}.
Remove them with \`quorate token remove NAME\`, or leave out all with \`quorate ${command} --without-tokens\`.
${open}`;
}
