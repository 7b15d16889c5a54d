import { describe, expect, it } from 'vitest';
import { nodeId } from '../../../core/ids.ts';
import type { RequestEvent } from '../driver/machine.ts';
import { type PartitionQuery, type QueryCall, QueryMachine } from './query-machine.ts';

interface Query extends PartitionQuery {
  readonly name: string;
}

/** The names of the partitions that an owner serves. */
type Reply = string;

/** Plays events to a machine at the node `s`. Each owner's name is one letter, and so is each partition's. */
function play(owners: Record<string, string>, required = 1, isOptional = false) {
  const queries = Object.entries(owners).map(
    ([name, ids]): Query => ({ name, owners: [...ids].map(nodeId), missing: required }),
  );
  const late: string[] = [];
  const calls = new Map<string, QueryCall<Query>>();
  const question = {
    queries,
    timeoutMs: 600,
    accept(_owner: string, batch: readonly Query[], reply: Reply) {
      for (const query of batch) if (query.missing > 0 && reply.includes(query.name)) query.missing--;
    },
    acceptLate: (owner: string) => void late.push(owner),
    isOptional: () => isOptional,
  };
  const machine = new QueryMachine<Query, Reply>(nodeId('s'), question, (query) => query.owners);
  const step = (event: RequestEvent<QueryCall<Query>, Reply>): string =>
    machine
      .step(event)
      .map((effect) => {
        if (effect.kind === 'respond') return `end(${effect.result.join('')})`;
        if (effect.kind !== 'send') return effect.kind;
        const name = `${effect.to}:${effect.message.batch.map((query) => query.name).join('')}`;
        calls.set(name, effect.message);
        return name;
      })
      .join(' ');
  const outcomeOf = (name: string) => {
    const message = calls.get(name);
    if (message === undefined) throw new Error(`${name} was not sent`);
    return { from: message.to, message, ms: 0 };
  };
  const failure = { reason: 'unreachable', code: undefined, mayHaveBegun: false, error: undefined };
  return {
    late,
    missing: () => queries.map(({ missing }) => missing),
    on: (kind: 'start' | 'timer' | 'deadline') => step({ kind }),
    reply: (name: string, reply: Reply) => step({ kind: 'reply', ...outcomeOf(name), reply }),
    fail: (name: string) => step({ kind: 'failure', ...outcomeOf(name), ...failure }),
  };
}

describe('a query of many partitions', () => {
  it('sends one message to each node that must respond, and to this node last', () => {
    const { on, reply } = play({ P: 'sab', Q: 'abc', R: 'bac' }, 2);
    expect(on('start')).toBe('a:PQR b:QR s:P hedge');
    expect([reply('s:P', 'P'), reply('a:PQR', 'PQR'), reply('b:QR', 'QR')]).toEqual(['', '', 'end()']);
  });

  it('replaces an owner that fails or leaves a partition out, without waiting for the others', () => {
    const { on, reply, fail } = play({ P: 'abc', Q: 'acb', R: 'd' });
    on('start');
    expect(reply('a:PQ', 'Q')).toBe('b:P hedge');
    expect(fail('b:P')).toBe('c:P hedge');
  });

  it('hedges only the partitions of a late owner, and ends without it', () => {
    const { on, reply, late } = play({ P: 'abc', Q: 'acb', R: 'bca' });
    on('start');
    reply('b:R', 'R');
    expect(on('timer')).toBe('b:P c:Q hedge');
    expect([reply('b:P', 'P'), reply('c:Q', 'Q'), reply('a:PQ', 'PQ')]).toEqual(['', 'end(a)', '']);
    expect(late).toEqual(['a']);
  });

  it('takes the reply of a late owner that is still first', () => {
    const { on, reply } = play({ P: 'abc' });
    expect([on('start'), on('timer'), reply('a:P', 'P')]).toEqual(['a:P hedge', 'b:P hedge', 'end()']);
  });

  it('gives this node more time than the hedge delay', () => {
    const { on, reply } = play({ P: 'sab', Q: 'abc' });
    on('start');
    expect([on('timer'), reply('b:Q', 'Q'), on('timer')]).toEqual(['b:Q hedge', 'wait', 'a:P hedge']);
  });

  it('waits for the last owner until the deadline, unless the partition is optional', () => {
    const needed = play({ P: 'a' });
    expect([needed.on('start'), needed.on('timer'), needed.on('deadline')]).toEqual(['a:P hedge', '', 'end(a)']);
    const optional = play({ P: 'a' }, 1, true);
    expect([optional.on('start'), optional.on('timer')]).toEqual(['a:P hedge', 'end(a)']);
    expect([needed.missing(), optional.missing()]).toEqual([[1], [1]]);
  });

  it('ends at once if no owner is left', () => {
    const { on, fail } = play({ P: 'a', Q: '' });
    expect([on('start'), fail('a:P')]).toEqual(['a:P hedge', 'end()']);
  });
});
