/** A real state file. Its faults cannot be caused at will, so some commits are made to fail with LMDB's texts. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { turn } from '../../../test/support/storage.ts';
import type { StateWrite } from '../devices.ts';
import { LmdbStateTable } from './lmdb-state-table.ts';
import { StateFiles } from './state-files.ts';
import { EVERYTHING, STORE_KEY } from './state-format.ts';

const BAD_TXN = 'MDB_BAD_TXN: Transaction must abort, has a child, or is invalid';
const MISSED_RECORD = `${BAD_TXN}: reserved freelist had a data entry with zero-size, last id 1`;
const BAD_VALSIZE = 'MDB_BAD_VALSIZE: Unsupported size of key/DB name/data, or wrong DUPFIXED size';
const NOT_FOUND = 'MDB_NOTFOUND: No matching key/data pair found';

const OWN = { key: STORE_KEY, value: Buffer.from('own') };
const put = (name: string): StateWrite => ({ key: Buffer.from(name), value: Buffer.from(name) });
const entriesOf = (table: LmdbStateTable) => [...table.range(...EVERYTHING)];
// biome-ignore lint/complexity/useLiteralKeys: the field is private
const databaseOf = (table: LmdbStateTable) => table['database'];

let folder: string;
let table: LmdbStateTable;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-free-list-'));
  table = await LmdbStateTable.open(folder, true, 0);
});

afterEach(async () => {
  vi.restoreAllMocks();
  await table.close();
  await rm(folder, { recursive: true });
});

async function reopenWith(batch: readonly StateWrite[]): Promise<void> {
  await table.write(batch);
  await table.close();
  table = await LmdbStateTable.open(folder, false, 0);
}

/** Lists the keys of each transaction from now on. The first ones fail with these texts, and change nothing. */
function watchCommits(failures: readonly string[] = [], watched = table): string[] {
  const database = databaseOf(watched);
  const [batch, write, check] = [database.batch, database.put, database.ifNoExists];
  const commits: string[] = [];
  const [puts, checks] = [vi.spyOn(database, 'put'), vi.spyOn(database, 'ifNoExists')];
  vi.spyOn(database, 'batch').mockImplementation((action) => {
    const text = failures[commits.length];
    const failed = text === undefined ? undefined : failedCommit(text);
    puts.mockClear().mockImplementation(failed ? async () => true : write);
    checks.mockImplementation(failed ? () => failed : check);
    const done = batch.call(database, action);
    commits.push(puts.mock.calls.map(([key]) => (STORE_KEY.equals(key) ? 'own' : String(key))).join());
    return failed ? done.then(() => failed) : done;
  });
  return commits;
}

/** The form in which lmdb-js reports it. */
function failedCommit(text: string): Promise<boolean> {
  const commitError = Promise.reject(new Error(text));
  const failed = Promise.reject(Object.assign(new Error('Commit failed'), { commitError }));
  for (const promise of [commitError, failed]) promise.catch(() => {});
  return failed;
}

it('the workarounds name the installed version of lmdb, so that an upgrade reviews them', async () => {
  const { version } = JSON.parse(await readFile('node_modules/lmdb/package.json', 'utf8'));
  expect(await readFile('src/storage/state/free-list-workarounds.ts', 'utf8')).toContain(`lmdb ${version},`);
});

describe('the first write to an opened file', () => {
  it('follows a commit of the unchanged own record, and later ones do not', async () => {
    await reopenWith([OWN, put('a')]);
    const commits = watchCommits();
    for (const name of ['b', 'c']) await table.write([put(name)]);
    expect(commits).toEqual(['own', 'b', 'c']);
    expect(entriesOf(table)).toEqual([OWN, put('a'), put('b'), put('c')]);
  });

  it('follows a commit of another record in a restored table, which gets no new key', async () => {
    await reopenWith([put('a'), put('b')]);
    const commits = watchCommits();
    await table.write([put('c')]);
    expect(commits).toEqual(['a', 'c']);
    expect(entriesOf(table)).toEqual([put('a'), put('b'), put('c')]);
  });

  it('rewrites no large value, for which no space is allocated', async () => {
    await reopenWith([{ key: Buffer.from('a'), value: Buffer.alloc(100_000) }]);
    const commits = watchCommits();
    await table.write([put('b')]);
    expect(commits).toEqual(['b']);
  });

  it('succeeds even if the commit of the own record always fails', async () => {
    await reopenWith([OWN]);
    const commits = watchCommits([BAD_VALSIZE, BAD_VALSIZE, BAD_VALSIZE]);
    await table.write([put('a')]);
    expect(commits).toEqual(['own', 'own', 'own', 'a']);
  });
});

describe('a failed commit', () => {
  beforeEach(() => table.write([OWN, put('a')]));

  it.each([MISSED_RECORD, BAD_VALSIZE, NOT_FOUND])('is tried again, and counted, after %s', async (text) => {
    const commits = watchCommits([text]);
    await table.write([put('b')]);
    expect([commits, table.retries.count]).toEqual([['b', 'b'], 1]);
    expect(entriesOf(table)).toEqual([OWN, put('a'), put('b')]);
  });

  it('is tried on a changed list of free pages the third time, and its appends still work', async () => {
    const commits = watchCommits([BAD_VALSIZE, BAD_VALSIZE]);
    await table.write([{ ...put('b'), isLast: true }]);
    expect([commits, table.retries.count]).toEqual([['b', 'b', 'own', 'b'], 2]);
    expect(entriesOf(table)).toEqual([OWN, put('a'), put('b')]);
  });

  it('reports each missing key once, by the checks of the attempt that succeeds', async () => {
    watchCommits([MISSED_RECORD]);
    const missing: string[] = [];
    const replacements = ['a', 'b'].map((name) => ({ ...put(name), onMissing: () => missing.push(name) }));
    await table.write([...replacements, put('c'), put('d')]);
    expect(missing).toEqual(['b']);
  });

  it.each([
    [MISSED_RECORD, /^LMDB could not save its list of free pages: keep the data folder/],
    [BAD_VALSIZE, /^MDB_BAD_VALSIZE/],
  ])('is final after four attempts: %s', async (text, message) => {
    const commits = watchCommits(Array(10).fill(text));
    await expect(table.write([put('b')])).rejects.toThrow(message);
    expect([commits.length, table.retries.count]).toEqual([4, 3]);
  });

  it.each([
    [BAD_TXN, /^Stored data is damaged/],
    ['MDB_CORRUPTED: Located page was wrong type', /^Stored data is damaged/],
    ['MDB_PAGE_NOTFOUND: Requested page not found', /^Stored data is damaged/],
    ['No space left on device', /^No space left/],
    ['Input/output error', /^Input\/output error/],
  ])('is final at once after %s', async (text, message) => {
    const commits = watchCommits([text]);
    await expect(table.write([put('b')])).rejects.toThrow(message);
    expect([commits, table.retries.count]).toEqual([['b'], 0]);
  });

  it("to a compaction's copy counts for the original", async () => {
    const copy = await new StateFiles(folder, table, 0).createCopy();
    if (!(copy.table instanceof LmdbStateTable)) expect.unreachable();
    watchCommits([MISSED_RECORD], copy.table);
    await copy.table.write([{ ...put('a'), isLast: true }]);
    expect([entriesOf(copy.table), table.retries.count]).toEqual([[put('a')], 1]);
    await copy.discard();
  });
});

describe('the commit that releases pages when space is short', () => {
  beforeEach(async () => {
    await table.write([OWN]);
    await reopenWith([OWN]);
  });

  it('is tried again, and a write that finds no space is not', async () => {
    vi.spyOn(table, 'pages').mockReturnValue({ ...table.pages(), pageBytes: 2 ** 50 });
    const commits = watchCommits([MISSED_RECORD]);
    await expect(table.write([put('a')])).rejects.toMatchObject({ code: 'ENOSPC' });
    expect([commits, table.retries.count]).toEqual([['own', 'own'], 1]);
  });

  it('is the only extra one of a start', async () => {
    Object.assign(table, { copyOnWrite: 'unset' });
    const commits = watchCommits();
    await table.write([put('a')]);
    expect(commits).toEqual(['own', 'a']);
  });
});

it('a commit waits for the prefetches that run, but not for later ones', async () => {
  await table.write([OWN]);
  const database = databaseOf(table);
  const ends: (() => void)[] = [];
  vi.spyOn(database, 'prefetch').mockImplementation((keys) =>
    keys.length === 0 ? Promise.resolve() : new Promise<void>((end) => void ends.push(end)),
  );
  // Without the queries of the disk, only a prefetch can hold back the commit for a turn.
  Object.assign(table, { preallocate: async () => {} });
  const commits = watchCommits();
  void table.prefetch([Buffer.from('early')]);
  const written = table.write([put('a')]);
  await turn();
  void table.prefetch([Buffer.from('late')]);
  const whileRunning = [...commits];
  ends[0]?.();
  await written;
  ends[1]?.();
  expect([whileRunning, commits]).toEqual([[], ['a']]);
});
