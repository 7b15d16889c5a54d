import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { privateCacheFolder } from './compile-cache.ts';

const user = userInfo().uid;

function parentWith(mode: number): { parent: string; folder: string } {
  const parent = mkdtempSync(join(tmpdir(), 'quorate-cache-test-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  chmodSync(parent, mode);
  return { parent, folder: join(parent, `quorate-compile-cache-${user}`) };
}

test.each([0o700, 0o1777])('the folder is private, and is used again, in a parent with mode %i', (mode) => {
  const { parent, folder } = parentWith(mode);
  expect([privateCacheFolder(parent, user), privateCacheFolder(parent, user)]).toEqual([folder, folder]);
  expect(statSync(folder).mode & 0o777).toBe(0o700);
});

test('there is no cache where others could replace the folder', () => {
  const { parent } = parentWith(0o777);
  mkdirSync(join(parent, 'own'), { mode: 0o700 });
  for (const one of [parent, join(parent, 'own')]) expect(privateCacheFolder(one, user)).toBeUndefined();
});

test('a folder that others can write is not used', () => {
  const { parent, folder } = parentWith(0o1777);
  mkdirSync(folder);
  chmodSync(folder, 0o770);
  expect(privateCacheFolder(parent, user)).toBeUndefined();
});

test('a folder of another user is not used', () => {
  expect(privateCacheFolder(parentWith(0o1777).parent, user + 1)).toBeUndefined();
});

test('a link is not followed', () => {
  const { parent, folder } = parentWith(0o1777);
  symlinkSync(parentWith(0o700).parent, folder);
  expect(privateCacheFolder(parent, user)).toBeUndefined();
});

test('it is no error if the folder cannot be created', () => {
  const { parent, folder } = parentWith(0o700);
  writeFileSync(folder, '');
  expect(privateCacheFolder(parent, user)).toBeUndefined();
  expect(privateCacheFolder('/proc', user)).toBeUndefined();
  expect(privateCacheFolder(join(parent, 'missing'), user)).toBeUndefined();
});
