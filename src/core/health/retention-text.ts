import { groupedBy, sum } from '../lists.ts';

interface Report {
  readonly node: string;
  /** Why the node has not reported. */
  readonly failed?: string;
  readonly retention?:
    | { readonly bytes: number; readonly members: readonly { readonly node: string; readonly hintBytes: number }[] }
    | undefined;
}

/** One sentence for each member that the reporting nodes retain data for, with the remedy. */
export function describeRetention(
  reports: readonly Report[],
  sizeOf: (bytes: number) => string,
  hasLeader = true,
): readonly string[] {
  const unreachable = reports.filter(({ failed }) => failed !== undefined).map(({ node }) => node);
  const shares = reports.flatMap(({ retention }) =>
    (retention?.members ?? []).map(({ node, hintBytes }) => ({ node, hintBytes, bytes: retention?.bytes ?? 0 })),
  );
  const isPartial = reports.some(({ node, retention }) => retention === undefined && !unreachable.includes(node));
  return [...groupedBy(shares, ({ node }) => node)].flatMap(([node, own]) => {
    const [hintBytes, bytes] = [sum(own.map((one) => one.hintBytes)), sum(own.map((one) => one.bytes))];
    if (hintBytes + bytes === 0) return [];
    const total = `${isPartial ? 'At least ' : ''}${sizeOf(hintBytes + bytes)}`;
    const parts = `${sizeOf(hintBytes)} of hints, and ${sizeOf(bytes)} of tombstones, receipts and expired values`;
    const replacement = hasLeader ? `, or by \`quorate replace --dead ${node} --with ID\`` : '';
    const remedy = unreachable.includes(node)
      ? `It is freed when ${node} returns${replacement}`
      : `It is freed once ${node} has caught up`;
    return [`${total} retained for ${node}: ${parts}. ${remedy}.`];
  });
}
