import { z } from 'zod';
import type {
  AskedReplica,
  ListExplanation,
  ReadExplanation,
  WriteExplanation,
} from '../../../replication/coordinator/explanation.ts';
import { objectOf } from './schema-of.ts';

const node = z.string();
const dots = z.array(z.string());
const ms = z.number().optional();
const failed = z.string().optional();
const flag = z.literal(true).optional();

const ASKED_REPLICA = objectOf<AskedReplica>()('AskedReplica', {
  node,
  askedAs: z.enum(['owner', 'hedge', 'replacement', 'fallback']),
  standsInFor: node.optional(),
  askedMs: ms,
  answeredMs: ms,
  siblings: dots.optional(),
  digest: flag,
  fetchedMs: ms,
  failed,
});

const READ_EXPLANATION = objectOf<ReadExplanation>()('ReadExplanation', {
  kind: z.literal('read'),
  coordinator: node,
  epoch: z.int(),
  required: z.int(),
  replicas: z.array(ASKED_REPLICA),
  quorumMs: ms,
  merged: dots.optional(),
  writtenBack: z.array(z.object({ node, askedMs: z.number(), durableMs: ms, failed })),
  repaired: z.array(node),
});

const WRITE_EXPLANATION = objectOf<WriteExplanation>()('WriteExplanation', {
  kind: z.literal('write'),
  epoch: z.int(),
  required: z.int(),
  read: z.array(z.object({ node, askedMs: ms, answeredMs: ms, failed })),
  coordinators: z.array(z.object({ node, askedMs: z.number(), endedMs: ms, refused: z.string().optional() })),
  dot: z.string().optional(),
  replicas: z.array(z.object({ node, fallback: flag, durableMs: ms, acked: flag, notAsked: flag, failed })),
});

export const EXPLANATION = z
  .discriminatedUnion('kind', [READ_EXPLANATION, WRITE_EXPLANATION])
  .meta({ id: 'Explanation', description: 'How the request was served, with `explain=true`.' });

export const LIST_EXPLANATION = objectOf<ListExplanation>()('ListExplanation', {
  kind: z.literal('list'),
  coordinator: node,
  epoch: z.int(),
  partitions: z.int(),
  responded: z.array(node),
});
