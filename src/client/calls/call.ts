import { levelWord } from '../../core/quorum/quorum-spec.ts';
import type { TransportRequest } from '../requests/transport.ts';

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

/** One request of the client, before its query is encoded. */
export interface Call extends Omit<TransportRequest, 'target' | 'headers' | 'deadlineMs'> {
  readonly path: string;
  readonly query?: Query;
  readonly headers?: TransportRequest['headers'];
}

export const isLocalQuery = ({ r, pr, w, pw }: Query): boolean =>
  [r, pr, w, pw].some((level) => levelWord(level) === 'local_quorum');
