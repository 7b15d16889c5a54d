import { describe, expect, it } from 'vitest';
import {
  type AccessRules,
  describePermission,
  formatScope,
  isAllowed,
  type Permission,
  parseScope,
} from './access-rules.ts';

const rulesOf = (rules: { read?: string[]; write?: string[]; metrics?: true; admin?: true }): AccessRules => ({
  read: (rules.read ?? []).map(parseScope),
  write: (rules.write ?? []).map(parseScope),
  metrics: rules.metrics === true,
  admin: rules.admin === true,
});
const permission = (kind: 'read' | 'write', scope: string): Permission => ({ kind, ...parseScope(scope) });

describe('a token', () => {
  const rules = rulesOf({ read: ['products', 'logs/2026/'], write: ['carts/eu/'] });

  it.each([
    ['a bucket', permission('read', 'products/a')],
    ['a whole bucket, which a listing shows', permission('read', 'products')],
    ['keys with its prefix', permission('read', 'logs/2026/12')],
    ['what it may write', permission('read', 'carts/eu/7')],
  ])('may read %s', (_, asked) => expect(isAllowed(rules, asked)).toBe(true));

  it.each([
    ['another bucket', permission('read', 'product')],
    ['a bucket whose name begins alike', permission('read', 'products2/a')],
    ['keys beside its prefix', permission('read', 'logs/2025/12')],
    ['a range that begins before its prefix', permission('read', 'logs/2026')],
    ['all keys of a bucket of which it has a prefix', permission('read', 'carts')],
  ])('may not read %s', (_, asked) => expect(isAllowed(rules, asked)).toBe(false));

  it('may write only what it has a rule for writing for', () => {
    expect(isAllowed(rules, permission('write', 'carts/eu/7'))).toBe(true);
    expect(isAllowed(rules, permission('write', 'products/a'))).toBe(false);
  });

  it('may see metrics, and change the cluster, only if it is said so; and an operator reads no keys by that', () => {
    const [metrics, admin] = [rulesOf({ metrics: true }), rulesOf({ admin: true })];
    expect([isAllowed(metrics, { kind: 'metrics' }), isAllowed(metrics, { kind: 'admin' })]).toEqual([true, false]);
    expect([isAllowed(admin, { kind: 'admin' }), isAllowed(admin, permission('read', 'carts/a'))]).toEqual([
      true,
      false,
    ]);
  });

  it('may have a rule for all buckets', () => {
    expect(isAllowed(rulesOf({ read: ['*'] }), permission('read', 'anything/at/all'))).toBe(true);
  });
});

it('rights are written as they are given', () => {
  for (const text of ['carts', 'carts/eu/', '*']) expect(formatScope(parseScope(text))).toBe(text);
  expect([describePermission(permission('write', 'carts/eu/7')), describePermission({ kind: 'admin' })]).toEqual([
    'write carts/eu/7',
    'admin',
  ]);
});
