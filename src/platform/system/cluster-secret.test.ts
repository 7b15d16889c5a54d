import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { certificateAuthority } from './certificate-authority.ts';
import {
  Authorities,
  clusterSecret,
  isExposed,
  newSecret,
  readClusterSecret,
  SECRET_VARIABLE,
} from './cluster-secret.ts';

describe('the secret of a cluster', () => {
  it('makes the same keys on every machine, and others of another secret', () => {
    const text = newSecret();
    const [one, same, other] = [text, `  ${text}\n`, newSecret()].map((each) => clusterSecret(each, 'file'));
    expect(one).toEqual(same);
    const parts = [one, other].flatMap((each) => [
      each?.peerKeys[0].key.toString('hex'),
      each?.peerKeys[0].identity,
      each?.authoritySeeds[0].toString('hex'),
      each?.operatorTokens[0],
    ]);
    expect(new Set(parts).size).toBe(8);
  });

  it('may have another above it, which is accepted but not used: so one takes the place of the other', () => {
    const [old, next] = [newSecret(), newSecret()];
    const both = clusterSecret(next + old, 'file');
    const each = [old, next].map((text) => clusterSecret(text, 'file'));
    expect(both.peerKeys).toEqual(each.map(({ peerKeys }) => peerKeys[0]));
    expect(both.authoritySeeds).toEqual(each.map(({ authoritySeeds }) => authoritySeeds[0]));
    expect(both.operatorTokens).toEqual(each.map(({ operatorTokens }) => operatorTokens[0]));
    expect(() => clusterSecret(old + next + newSecret(), 'file')).toThrow('file: expected at most 2 lines');
  });

  it('is refused if it can be guessed, and does not stand in the error', () => {
    expect(() => clusterSecret('hunter2', 'cluster.secret')).toThrow(
      /^cluster.secret: expected a secret of at least 43/,
    );
    expect(() => clusterSecret('hunter2', 'cluster.secret')).not.toThrow(/hunter2/);
    expect(() => clusterSecret('\n', 'cluster.secret')).toThrow('found nothing');
  });

  it('comes from the environment if it has one, else from the file', () => {
    const text = newSecret();
    expect(readClusterSecret('/nowhere', { [SECRET_VARIABLE]: text })).toEqual(clusterSecret(text, 'file'));
    expect(() => readClusterSecret('/nowhere', {})).toThrow('secret: cannot read /nowhere');
  });

  it.each(['', '\n', '\r\n', ' '])('is not printed if it stands in for its file, followed by %j', (end) => {
    for (const secret of [newSecret().trim(), `${'a/+b'.repeat(10)}abc=`])
      expect(() => readClusterSecret(`/nowhere/${secret}${end}`, {})).toThrow('whose name looks like a secret');
  });

  it('is exposed if others may read its file, unless it does not come from there', () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-secret-'));
    const file = join(folder, 'cluster.secret');
    writeFileSync(file, newSecret());
    const exposed = [0o600, 0o640, 0o644].map((mode) => {
      chmodSync(file, mode);
      return isExposed(file, {});
    });
    expect([...exposed, isExposed(file, { [SECRET_VARIABLE]: newSecret() })]).toEqual([false, false, true, false]);
    rmSync(folder, { recursive: true });
  });
});

const [old, next, other] = [1, 2, 3].map((byte) => Buffer.alloc(32, byte)) as [Buffer, Buffer, Buffer];
const idOf = (seed: Buffer): string => certificateAuthority(seed).id;
const logger = { info: () => {}, warn: () => {} };

it('the authority in use changes with the file, as long as the node was started with both secrets', () => {
  let file = [old, next];
  const authorities = new Authorities([old, next], () => file, logger);
  expect(authorities.ids).toEqual([idOf(old), idOf(next)]);
  file = [next, old];
  expect(authorities.ids).toEqual([idOf(next), idOf(old)]);
  file = [old];
  expect(authorities.used().id).toBe(idOf(old));
  file = [other, next];
  expect(authorities.used().id).toBe(idOf(next));
});

it('the authority in use stays if the file cannot be read, or has only secrets that are new to the node', () => {
  let read = (): readonly Buffer[] => [other];
  const authorities = new Authorities([old, next], () => read(), logger);
  expect(authorities.used().id).toBe(idOf(old));
  read = () => {
    throw new Error('cannot read');
  };
  expect(authorities.used().id).toBe(idOf(old));
  expect(new Authorities([old], () => [next], logger).used().id).toBe(idOf(old));
});
