import { describe, expect, it } from 'vitest';
import { nodeId } from '../ids.ts';
import { type Cause, NO_SYMPTOMS, type Symptoms } from './node-report.ts';
import { type Level, NO_LEVEL } from './recent-level.ts';
import { type Link, type Measurements, symptomsOf } from './symptoms.ts';

const steady = (value: number): Level => ({ sustained: value, recent: value });
const burst = (value: number): Level => ({ sustained: 0, recent: value });

function link(peer: string, ms: number, more: Partial<Link> = {}, symptoms: Partial<Symptoms> = {}): Link {
  const near = { otherZone: undefined, bestMs: 1, symptoms: { ...NO_SYMPTOMS, ...symptoms } };
  return { peer: nodeId(peer), roundTripMs: steady(ms), ...near, ...more };
}

const peers = (...all: readonly Partial<Symptoms>[]): readonly Link[] =>
  all.map((symptoms, index) => link(`n${index + 2}`, 1, {}, symptoms));
const WELL: Measurements = {
  pausedPercent: NO_LEVEL,
  pauseMs: NO_LEVEL,
  flushMs: steady(2),
  cpu: 0.1,
  links: peers({}, {}),
};
const STUTTER = { pausedPercent: steady(45), pauseMs: steady(190) };

describe('the cause', () => {
  const cases: readonly (readonly [string, Partial<Measurements>, Cause | undefined, previous?: Cause])[] = [
    ['of a healthy node', {}, undefined],
    ['of a node that stutters', STUTTER, 'paused'],
    ['of a node that is throttled', { pausedPercent: steady(70), pauseMs: steady(80) }, 'paused'],
    ['of some short pauses', { pausedPercent: steady(20), pauseMs: steady(60) }, undefined],
    ['of some long pauses', { pausedPercent: steady(20), pauseMs: steady(300) }, 'paused'],
    ['of one long pause', { pausedPercent: burst(90), pauseMs: burst(30_000) }, undefined],
    ['on an overloaded machine', { ...STUTTER, links: peers({ pausedPercent: 20 }, { pausedPercent: 30 }) }, undefined],
    ['if a second node stutters too', { ...STUTTER, links: peers({ pausedPercent: 45 }, {}) }, 'paused'],
    ['of a node at full load', { ...STUTTER, cpu: 1 }, undefined],
    ['of a node that blocks itself for long', { pausedPercent: steady(80), pauseMs: steady(900), cpu: 1 }, 'busy'],
    ['of slow flushes', { flushMs: steady(300) }, 'slow-disk'],
    ['of a burst of slow flushes', { flushMs: burst(3000) }, undefined],
    [
      'of slow flushes on all nodes',
      { flushMs: steady(300), links: peers({ flushMs: 250 }, { flushMs: 90 }) },
      undefined,
    ],
    ['of a disk that is slower than the others, but fast enough', { flushMs: steady(40) }, undefined],
    ['of slow flushes in a starved process', { ...STUTTER, flushMs: steady(300) }, 'paused'],
    ['of a single node with a modest disk', { flushMs: steady(300), links: [] }, undefined],
    ['of a single node with a very slow disk', { flushMs: steady(600), links: [] }, 'slow-disk'],
    ['does not begin just below the limit', { flushMs: steady(90) }, undefined],
    ['does not end just below the limit', { flushMs: burst(90) }, 'slow-disk', 'slow-disk'],
    ['ends well below the limit', { flushMs: burst(40) }, undefined, 'slow-disk'],
    ['does not change with the load', { ...STUTTER, cpu: 0.8 }, 'paused', 'paused'],
  ];
  it.each(cases.map(([name, own, cause, previous]) => ({ name, own, cause, previous })))(
    '$name',
    ({ own, cause, previous }) => {
      expect(symptomsOf({ ...WELL, ...own }, { ...NO_SYMPTOMS, cause: previous }).cause).toBe(cause);
    },
  );
});

describe('slow links', () => {
  const oslo = (bestMs: number) => ({ otherZone: 'oslo', bestMs });
  const cases: readonly (readonly [string, Partial<Measurements>, readonly string[]])[] = [
    ['one of two', { links: [link('n2', 1), link('n3', 400)] }, ['n3']],
    ['the only one', { links: [link('n2', 400)] }, ['n2']],
    ['none if all are slow', { links: [link('n2', 300), link('n3', 400)] }, []],
    ['none after a burst', { links: [link('n2', 1), link('n3', 1, { roundTripMs: burst(5000) })] }, []],
    ['none to a distant zone', { links: [link('n2', 1), link('n3', 250, oslo(240))] }, []],
    ['one to a zone that used to be nearer', { links: [link('n2', 1), link('n3', 480, oslo(80))] }, ['n3']],
    [
      'one that was always slower than another to its zone',
      { links: [link('n2', 80, oslo(80)), link('n3', 480, oslo(480))] },
      ['n3'],
    ],
    ['none to a paused peer', { links: [link('n2', 1), link('n3', 800, {}, { cause: 'paused' })] }, []],
    ['none that pauses of the peer explain', { links: [link('n2', 1), link('n3', 250, {}, { pauseMs: 200 })] }, []],
    ['none of a paused node', { ...STUTTER, links: [link('n2', 1), link('n3', 800)] }, []],
    ['one beside a slow disk', { flushMs: steady(300), links: [link('n2', 1), link('n3', 400)] }, ['n3']],
  ];
  it.each(cases)('%s', (_, own, slow) => {
    expect(symptomsOf({ ...WELL, ...own }, NO_SYMPTOMS).slowLinks.map(({ peer }) => peer)).toEqual(slow);
  });

  it('stay slow until they are well below the limit', () => {
    const next = (previous: Symptoms, ms: number) => symptomsOf({ ...WELL, links: [link('n2', ms)] }, previous);
    const slow = next(NO_SYMPTOMS, 110);
    const counts = [next(NO_SYMPTOMS, 90), slow, next(slow, 90), next(slow, 40)].map(
      ({ slowLinks }) => slowLinks.length,
    );
    expect(counts).toEqual([0, 1, 1, 0]);
  });
});
