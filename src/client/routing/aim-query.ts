import { AIM_FIELDS, type QuorumAim } from '../../admin/quorums-view.ts';
import { rejectUnknown } from '../call-options.ts';

/** The query of `GET /v1/cluster/quorums`. Errors: `bad-parameter` for an unknown field. The server checks values. */
export function aimQuery(aim: QuorumAim): Readonly<Record<string, string | undefined>> {
  const parts = Object.entries(AIM_FIELDS);
  const fields = parts.map(([, { field }]) => field);
  rejectUnknown(aim, fields, []);
  return Object.fromEntries(
    parts.map(([name, { field }]) => {
      const value = aim[field];
      return [name, value === undefined ? undefined : `${value}${field.endsWith('Ms') ? 'ms' : ''}`];
    }),
  );
}
