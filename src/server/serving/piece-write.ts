import type { Collection } from '../../features/collections/types/value.ts';
import type { WriteRequest, WriteResult } from '../../replication/coordinator/api.ts';
import type { Service } from './service.ts';

export interface PieceWrite extends Omit<WriteRequest, 'change'> {
  readonly piece: Collection;
  /** If false, the piece is added to the key's collection, which keeps its expiry unless there is a `ttlMs`. */
  readonly replaces: boolean;
}

/** Writes a piece of a collection atomically. Errors: those of any write, wrong-type. */
export type WritePiece = (service: Service, write: PieceWrite) => Promise<WriteResult>;
