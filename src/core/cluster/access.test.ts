import { expect, it } from 'vitest';
import { parseScope } from '../access/access-rules.ts';
import { type AccessToken, type ClusterAccess, changedAccess, TOKENS_MAX, UNSECURED } from './access.ts';

const token = (name: string, prefix = ''): AccessToken => {
  const rules = { read: [parseScope(`b/${prefix}`)], write: [], metrics: false, admin: false };
  return { id: `id-${name}`, name, digest: '', rules };
};
const accessWith = (count: number, prefix?: string): ClusterAccess => ({
  ...UNSECURED,
  tokens: Array.from({ length: count }, (_, index) => token(`t${index}`, prefix)),
});

it('each token has a name and an id of its own, and can be removed by its name', () => {
  const one = changedAccess(UNSECURED, { kind: 'add', token: token('web') }) as ClusterAccess;
  expect(one.tokens).toEqual([token('web')]);
  expect(changedAccess(one, { kind: 'add', token: token('web') })).toBe('there is a token web already');
  expect(changedAccess(one, { kind: 'add', token: { ...token('web'), name: 'app' } })).toBe(
    'another token has this id',
  );
  expect(changedAccess(one, { kind: 'remove', name: 'app' })).toBe('there is no token app');
  expect(changedAccess(one, { kind: 'remove', name: 'web' })).toEqual(UNSECURED);
});

it('tokens have limits, since every node keeps all of them', () => {
  expect(changedAccess(accessWith(TOKENS_MAX), { kind: 'add', token: token('web') })).toBe('at most 10000 tokens');
  const full = accessWith(1000, 'x'.repeat(1047));
  expect(changedAccess(full, { kind: 'add', token: token('web') })).toMatchObject({ isClosed: false });
  expect(changedAccess(full, { kind: 'add', token: token('web', 'x'.repeat(1000)) })).toBe(
    'the rules of all tokens are too long together',
  );
});

it('a cluster that was closed stays closed', () => {
  const closed = changedAccess(UNSECURED, { kind: 'close' }) as ClusterAccess;
  expect(closed.isClosed).toBe(true);
  expect(changedAccess(closed, { kind: 'add', token: token('web') })).toMatchObject({ isClosed: true });
});
