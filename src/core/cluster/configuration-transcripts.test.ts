/**
 * The transcripts of etcd-io/raft about changes of one voter at a time. Those about joint configurations do not apply.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { vectorsFolder } from '../../../test/support/vectors.ts';
import { type RaftId, raftId } from '../raft/types.ts';
import type { MetadataConfiguration } from './cluster-state.ts';
import { stepProblem } from './metadata-configuration.ts';

const folder = vectorsFolder();
const transcripts = folder === undefined ? undefined : join(folder, 'raft/confchange');

/** Our error messages, by theirs. */
const PROBLEMS = new Map([
  ['removed all voters', 'no voter left'],
  ['more than one voter changed without entering joint config', 'more than one voter changed'],
]);

interface Step {
  /** Such as `v1 l2 r3`: 1 votes, 2 learns, 3 is removed. */
  readonly changes: string;
  readonly result: string;
}

function stepsIn(text: string): readonly Step[] {
  const steps = text.matchAll(/^simple\n(.*)\n----\n(.*)$/gm);
  return Array.from(steps, ([, changes = '', result = '']) => ({ changes, result }));
}

function changed({ voters, learners }: MetadataConfiguration, changes: string): MetadataConfiguration {
  const [voting, learning] = [new Set(voters), new Set(learners)];
  for (const [, kind, number] of changes.matchAll(/([vlr])([1-9]\d*)/g)) {
    const id = raftId(Number(number));
    voting.delete(id);
    learning.delete(id);
    if (kind === 'v') voting.add(id);
    if (kind === 'l') learning.add(id);
  }
  return { voters: ascending(voting), learners: ascending(learning) };
}

const ascending = (ids: ReadonlySet<RaftId>): readonly RaftId[] => [...ids].sort((a, b) => a - b);

function summary({ voters, learners }: MetadataConfiguration): string {
  return `voters=(${voters.join(' ')})${learners.length === 0 ? '' : ` learners=(${learners.join(' ')})`}`;
}

describe.skipIf(transcripts === undefined)('membership changes, as in etcd-io/raft', { tags: 'vectors' }, () => {
  const files = transcripts === undefined ? [] : readdirSync(transcripts);

  it.each(files.filter((file) => !file.startsWith('joint')))('%s', (file) => {
    const steps = stepsIn(readFileSync(join(transcripts ?? '', file), 'utf8'));
    expect(steps.length).toBeGreaterThan(0);
    let present: MetadataConfiguration = { voters: [], learners: [] };
    for (const { changes, result } of steps) {
      const next = changed(present, changes);
      const problem = stepProblem(present, next);
      expect(problem ?? summary(next), changes).toBe(PROBLEMS.get(result) ?? result);
      if (problem === undefined) present = next;
    }
  });
});
