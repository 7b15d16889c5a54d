import { describe, expect, it } from 'vitest';
import { nodeId } from '../../../core/ids.ts';
import { AskMachine, type AskPlan } from './ask-machine.ts';
import type { RequestEvent } from './machine.ts';

type Event = RequestEvent<undefined, boolean>;

const nodes = ['a', 'b', 'c'].map(nodeId);
const from = (node: string) => ({ from: nodeId(node), message: undefined, ms: 1 });
const reply = (node: string, isUseful = true): Event => ({ kind: 'reply', ...from(node), reply: isUseful });
const DISCONNECTED = { reason: 'disconnected', code: undefined, mayHaveBegun: true, error: undefined };
const failure = (node: string): Event => ({ kind: 'failure', ...from(node), ...DISCONNECTED });
const TIMER: Event = { kind: 'timer' };

/** The effects of the start and of each event, as text. */
function play(plan: AskPlan<boolean>, order: 'together' | 'in-turn', events: readonly Event[]): string[] {
  const machine = new AskMachine(plan, order);
  return [{ kind: 'start' } as const, ...events].map((event) =>
    machine
      .step(event)
      .map((effect) =>
        effect.kind === 'send' ? effect.to : effect.kind === 'respond' ? effect.result.outcome : effect.kind,
      )
      .join(' '),
  );
}

describe('asking nodes in turn', () => {
  const plan: AskPlan<boolean> = { nodes, isEnough: (replies) => [...replies.values()].includes(true) };
  const inTurn = (...events: Event[]) => play(plan, 'in-turn', events);

  it('hedges while nodes are left, and takes the first useful reply', () => {
    expect(inTurn(TIMER, TIMER, reply('a'), reply('b'))).toEqual(['a hedge', 'b hedge', 'c', 'enough', '']);
  });

  it('moves on after a failure or a useless reply, and waits for the last node', () => {
    const effects = inTurn(failure('a'), reply('b', false), TIMER, failure('c'));
    expect(effects).toEqual(['a hedge', 'b hedge', 'c', '', 'exhausted']);
  });

  it('asks nobody after its deadline', () => {
    expect(inTurn({ kind: 'deadline' }, failure('a'))).toEqual(['a hedge', 'deadline', '']);
  });

  it('ends immediately without nodes', () => {
    expect(play({ ...plan, nodes: [] }, 'in-turn', [])).toEqual(['exhausted']);
  });
});

describe('asking nodes together', () => {
  const plan: AskPlan<boolean> = { nodes, isEnough: ({ size }) => size >= 2, isPossible: ({ length }) => length >= 2 };

  it('ends with a quorum, in spite of a failure', () => {
    expect(play(plan, 'together', [reply('c'), failure('b'), reply('a')])).toEqual(['a b c', '', '', 'enough']);
  });

  it('does not wait for a node that cannot complete a quorum', () => {
    expect(play(plan, 'together', [failure('a'), failure('b')])).toEqual(['a b c', '', 'exhausted']);
  });
});
