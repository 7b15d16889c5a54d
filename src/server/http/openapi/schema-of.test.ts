import { expect, test } from 'vitest';
import { z } from 'zod';
import type { NodeId } from '../../../core/ids.ts';
import { schemaOf } from './schema-of.ts';

interface View {
  readonly node: NodeId;
  readonly rows: readonly { readonly state: 'up' | 'down'; readonly ms?: number | null }[];
}

const row = z.object({ state: z.enum(['up', 'down']), ms: z.number().nullable().optional() });
const viewWith = <Row extends z.ZodType>(row: Row) => z.object({ node: z.string(), rows: z.array(row) });

test('names a schema, and the compiler rejects one that differs from its type at any depth', () => {
  expect(schemaOf<View>()('View', viewWith(row)).meta()).toEqual({ id: 'View' });
  // @ts-expect-error An optional field is missing.
  schemaOf<View>()('View', viewWith(row.omit({ ms: true })));
  // @ts-expect-error An optional field is added.
  schemaOf<View>()('View', viewWith(row.extend({ more: z.string().optional() })));
  // @ts-expect-error An optional field is required.
  schemaOf<View>()('View', viewWith(row.required()));
  // @ts-expect-error Null is missing.
  schemaOf<View>()('View', viewWith(row.extend({ ms: z.number().optional() })));
  // @ts-expect-error A member of a union is missing.
  schemaOf<View>()('View', viewWith(row.extend({ state: z.enum(['up']) })));
  // @ts-expect-error A union is widened.
  schemaOf<View>()('View', viewWith(row.extend({ state: z.string() })));
});
