import type { z } from 'zod';
import type { Right } from '../middleware/allow.ts';

/** Schemas by the names of parameters, of headers, or of media types. */
export type Schemas = Readonly<Record<string, z.ZodType>>;

/** One method of one path, from which the OpenAPI description is generated. */
export interface Operation {
  readonly method: string;
  /** With parameters in braces. */
  readonly path: string;
  /** Generated clients name their methods by it, so it must never change. */
  readonly id: string;
  readonly tag:
    | 'keys'
    | 'types'
    | 'collections'
    | 'batches'
    | 'transactions'
    | 'changes'
    | 'buckets'
    | 'cluster'
    | 'tokens'
    | 'node';
  readonly summary: string;
  readonly description?: string;
  readonly right: Right | 'read' | 'write';
  readonly query?: Schemas;
  readonly headers?: Schemas;
  readonly body?: Schemas;
  readonly isBodyOptional?: true;
  /** By status. Problems need no entry, unless they have headers of their own. */
  readonly responses: Readonly<Record<string, OperationResponse>>;
}

export interface OperationResponse {
  readonly description: string;
  readonly headers?: Schemas;
  readonly content?: Schemas;
}
