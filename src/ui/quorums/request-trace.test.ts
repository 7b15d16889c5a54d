import { describe, expect, it } from 'vitest';
import { epoch, nodeId } from '../../core/ids.ts';
import type { WriteExplanation } from '../../replication/coordinator/explanation.ts';
import { traceOf } from './request-trace.ts';

const [a, b] = [nodeId('a'), nodeId('b')];

const traceOfWrite = (fields: Partial<WriteExplanation>) =>
  traceOf({
    kind: 'write',
    epoch: epoch(1),
    required: 1,
    read: [],
    coordinators: [],
    replicas: [{ node: a, durableMs: 3 }],
    ...fields,
  });

describe('the trace of a write', () => {
  it('begins with its reads', () => {
    const { spans, decidedMs } = traceOfWrite({
      read: [
        { node: a, askedMs: 0, answeredMs: 1 },
        { node: b, askedMs: 0, failed: 'down' },
        { node: a, askedMs: 1, answeredMs: 2 },
      ],
      coordinators: [{ node: a, askedMs: 2, endedMs: 6 }],
    });
    expect(spans).toMatchObject([
      { node: a, role: 'asked what the write replaces', toMs: 1 },
      { node: b, outcome: 'down', hasFailed: true },
      { node: a, role: 'asked whether the write is a retry', fromMs: 1 },
      { node: a, role: 'asked to coordinate' },
      { node: a, role: 'stores it', fromMs: 2 },
    ]);
    expect(decidedMs).toBe(5);
  });

  it('has only the reads if they have failed', () => {
    expect(traceOfWrite({ read: [{ node: b, askedMs: 0 }] })).toMatchObject({
      spans: [{ node: b, outcome: 'no response yet' }],
      decision: 'No node was asked to store the write.',
    });
  });

  it('does not wait for an owner that was not asked', () => {
    const coordinators = [{ node: a, askedMs: 2, endedMs: 3 }];
    const { spans, decidedMs } = traceOfWrite({ coordinators, replicas: [{ node: b, notAsked: true }] });
    expect(spans.at(-1)).toMatchObject({ node: b, role: 'not asked to store it', outcome: '', isIdle: true });
    expect(decidedMs).toBeUndefined();
  });

  it('counts from the coordinator that has responded, even if another was asked later', () => {
    const { spans, decidedMs } = traceOfWrite({
      coordinators: [
        { node: a, askedMs: 1, endedMs: 12 },
        { node: b, askedMs: 11 },
      ],
    });
    expect(spans[1]?.role).toBe('asked to coordinate as well, because the others were slow');
    expect(decidedMs).toBe(4);
  });

  it('does not take the successor of a coordinator that has rejected it for a hedge', () => {
    const { spans, decidedMs } = traceOfWrite({
      coordinators: [
        { node: b, askedMs: 0, endedMs: 2, refused: 'not ready' },
        { node: a, askedMs: 2, endedMs: 6 },
      ],
    });
    expect(spans[1]?.role).toBe('asked to coordinate');
    expect(decidedMs).toBe(5);
  });
});

it('the trace of a read shows an owner that is down as failed, but not its fallback without a hint', () => {
  const { spans } = traceOf({
    kind: 'read',
    coordinator: b,
    epoch: epoch(1),
    required: 1,
    replicas: [
      { node: a, askedAs: 'owner', failed: 'down' },
      { node: b, askedAs: 'fallback', standsInFor: a, askedMs: 1, failed: 'no-hint' },
    ],
    writtenBack: [],
    repaired: [],
  });
  expect(spans).toMatchObject([
    { node: a, outcome: 'down', hasFailed: true },
    { node: b, role: 'asked as a fallback for a', toMs: 1, hasFailed: false },
  ]);
});
