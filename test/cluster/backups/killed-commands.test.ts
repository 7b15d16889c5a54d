/**
 * Kills every command that writes files at every step. What it leaves is complete or refused, and the command can be
 * run again. The source of the data is a machine with two processes, so that commands write several folders.
 */
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { loadConfig } from '../../../src/platform/config/load-config.ts';
import { readClusterSecret } from '../../../src/platform/system/cluster-secret.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { systemClock } from '../../../src/platform/system/system-clock.ts';
import { isLockFile } from '../../../src/storage/folder-lock.ts';
import { hasLoggedChanges } from '../../../src/storage/log/file-log-device.ts';
import { openStoreFolder } from '../../../src/storage/store-folder.ts';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { killedAt, Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { TestLogger } from '../../support/storage.ts';
import { send } from '../support/http-request.ts';

const MAIN = 'src/main.js';
/** More than one page of a dump. */
const KEYS = 1100;
const { checksum32 } = await loadHashes();
const root = mkdtempSync(join(tmpdir(), 'quorate-killed-'));
const backup = join(root, 'backup');
const DATA_FOLDER = 'is the data folder of a node, not a backup';
const PROCESSES = ['a', 'a.2'];
let source: Program;
let url: readonly string[];
/** The number of objects in the backup of each process. */
let objects: readonly number[];

const newFolder = (): string => mkdtempSync(join(root, 'attempt-'));
const foldersIn = (parent: string): readonly string[] => PROCESSES.map((id) => join(parent, id));

async function succeed(args: readonly string[], input?: string): Promise<string> {
  const { code, stdout, stderr } = await quorate(args, input);
  expect(code, stderr).toBe(0);
  return stdout.toString();
}

beforeAll(async () => {
  let ports = await freePorts(7);
  // The processes of a machine take the ports after its own.
  while (ports.some((port, i) => port - i !== ports[0])) ports = await freePorts(7);
  const nodes = [
    { id: 'a', host: '127.0.0.1', http: ports[0], rpc: ports[3], processes: 2 },
    { id: 'b', host: '127.0.0.1', http: ports[5], rpc: ports[6] },
  ];
  const file = join(root, 'cluster.yaml');
  const timeouts = { request: '30s', drainNotice: '0ms' };
  writeFileSync(file, JSON.stringify({ cluster: 'test', partitions: 8, nodes, timeouts }));
  source = new Program(MAIN, ['start', '--config', file]);
  url = ['--url', `127.0.0.1:${ports[0]}`];
  for (const at of [1, 2, 5])
    await eventually(async () => (await send(ports[at] ?? 0, '/readyz').catch(() => undefined))?.status === 200);
  const lines = Array.from({ length: KEYS }, (_, i) => JSON.stringify({ key: `${i}`, value: 'v' }));
  await succeed(['load', 'b', '--w', 'all', ...url], lines.join('\n'));
  await succeed(['backup', backup, ...url]);
  objects = await Promise.all(foldersIn(backup).map(objectsIn));
});
afterAll(async () => {
  source.child.kill();
  await source.ended();
  rmSync(root, { recursive: true });
});

interface Command {
  /** Prepares a new folder, and returns the arguments of a command that writes there. */
  readonly prepare: (folder: string) => readonly string[];
  /** Checks what the killed command has left. */
  readonly check: (folder: string, args: readonly string[]) => Promise<void>;
  /** The output after which a command that does not end by itself has done all its steps. */
  readonly done?: RegExp;
}

/** Runs the command again and again, and kills it one step later each time, until it finishes. Returns the steps. */
async function killAtEveryStep({ prepare, check, done }: Command): Promise<number> {
  for (let step = 1; ; step++) {
    const folder = newFolder();
    const args = prepare(folder);
    const program = new Program(MAIN, args, killedAt(step, folder));
    const isDone = done !== undefined && (await program.until(done).then(Boolean, () => false));
    if (isDone) program.child.kill('SIGKILL');
    const { code, signal, stderr } = await program.finish();
    if (signal === null) expect(code, stderr).toBe(0);
    if (signal === null || isDone) return step - 1;
    await check(folder, args);
    rmSync(folder, { recursive: true });
  }
}

/** Opens a copy of the folder as a node does, and counts its objects. */
async function objectsIn(original: string): Promise<number> {
  const folder = newFolder();
  cpSync(original, folder, { recursive: true });
  const failed = (error: Error) => expect.unreachable(error.message);
  const options = { clock: systemClock, logger: new TestLogger(), checksum32, failed, segmentBytes: 1 << 16 };
  const store = await openStoreFolder({ folder, ...options });
  const count = store.stats().objects;
  await store.close();
  rmSync(folder, { recursive: true });
  return count;
}

async function outcomeOf(folder: string, index: number): Promise<string> {
  if (!existsSync(folder) || readdirSync(folder).every(isLockFile)) return 'untouched';
  return objectsIn(folder).then(
    (count) => (count === objects[index] ? 'complete' : `${count} objects`),
    ({ message }: Error) => (/is incomplete, because .* run that command again/.test(message) ? 'refused' : message),
  );
}

/** Checks the folders of both processes, and repeats the command unless it has finished. */
async function checkFolders(parent: string, args: readonly string[]): Promise<void> {
  const outcomes = async () => (await Promise.all(foldersIn(parent).map(outcomeOf))).join();
  const left = await outcomes();
  expect(left).toMatch(/^(untouched|refused),(untouched|refused)$|^complete,(refused|complete)$/);
  if (left !== 'complete,complete') await succeed(args);
  expect(await outcomes()).toBe('complete,complete');
}

describe('after a kill at any step', () => {
  it('a backup is complete, or restore refuses it', async () => {
    const steps = await killAtEveryStep({
      prepare: (folder) => ['backup', join(folder, 'backup'), ...url],
      check: async (folder, args) => {
        const left = join(folder, 'backup');
        const { code, stderr } = await quorate(['restore', left, '--data', join(folder, 'a')]);
        if (code === 0) expect(await Promise.all(foldersIn(folder).map(objectsIn))).toEqual(objects);
        else expect([code, stderr]).toEqual([2, expect.stringMatching(/is incomplete|is not a backup/)]);
        await checkFolders(left, args);
      },
    });
    expect(steps).toBeGreaterThan(15);
  });

  it('a backup of the cluster is complete, or restore refuses it', async () => {
    const steps = await killAtEveryStep({
      prepare: (folder) => ['backup', join(folder, 'backup'), '--all', ...url],
      check: async (folder, args) => {
        const restore = () => quorate(['restore', join(folder, 'backup'), '--new-cluster', join(folder, 'new')]);
        const { code, stderr } = await restore();
        if (code !== 0) {
          expect([code, stderr]).toEqual([2, expect.stringMatching(/is incomplete|is not a backup/)]);
          await succeed(args);
          await restore();
        }
        expect(readdirSync(join(folder, 'new'))).toEqual([...PROCESSES, 'b']);
      },
    });
    expect(steps).toBeGreaterThan(15);
  }, 300_000);

  it.each([
    ['of a machine', (folder: string) => ['--data', join(folder, 'a')]],
    ['of a cluster', (folder: string) => ['--new-cluster', folder]],
  ])('a restore %s is complete, or no node starts on it', async (_, target) => {
    const prepare = (folder: string) => ['restore', backup, ...target(folder)];
    expect(await killAtEveryStep({ prepare, check: checkFolders })).toBeGreaterThan(15);
  });

  it('a repeated restore is complete, or no node starts on it', async () => {
    const restore = (folder: string) => ['restore', join(backup, 'a'), '--data', join(folder, 'a')];
    const prepare = (folder: string) => {
      cpSync(join(backup, 'a.2'), join(folder, 'a'), { recursive: true });
      writeFileSync(join(folder, 'a', 'uncommitted'), '');
      return restore(folder);
    };
    const check = async (folder: string, args: readonly string[]) => {
      if ((await outcomeOf(join(folder, 'a'), 0)) === 'refused') await succeed(args);
      expect(await outcomeOf(join(folder, 'a'), 0)).toBe('complete');
    };
    expect(await killAtEveryStep({ prepare, check })).toBeGreaterThan(10);
  });

  it('init has written no cluster.yaml, or all of it and its secret', async () => {
    const steps = await killAtEveryStep({
      prepare: (folder) => ['init', join(folder, 'cluster.yaml'), '--hosts', 'a,b,c'],
      check: async (folder, args) => {
        const file = join(folder, 'cluster.yaml');
        if (!existsSync(file)) await succeed(args);
        const { nodes, secret = '' } = loadConfig(file);
        expect([nodes.length, readClusterSecret(secret).peerKeys.length]).toEqual([3, 1]);
        expect(statSync(secret).mode & 0o077).toBe(0);
        expect(readdirSync(folder).sort()).toEqual(['cluster.secret', 'cluster.yaml']);
      },
    });
    expect(steps).toBeGreaterThan(4);
  });

  it('a dump has replaced its file completely or not at all, and load refuses a part of it', async () => {
    const whole = await succeed(['dump', 'b', ...url]);
    const steps = await killAtEveryStep({
      prepare: (folder) => {
        writeFileSync(join(folder, 'dump'), 'earlier');
        return ['dump', 'b', '--output', join(folder, 'dump'), ...url];
      },
      check: async (folder, args) => {
        const read = (name: string) => readFileSync(join(folder, name), 'utf8');
        expect(['earlier', whole]).toContain(read('dump'));
        // These have what stdout would have got.
        for (const part of readdirSync(folder)
          .map(read)
          .filter((text) => text.startsWith('{') && text !== whole)) {
          const { code, stderr } = await quorate(['load', 'part', ...url], part.split('\n').at(-1));
          expect([code, stderr]).toEqual([1, expect.stringContaining('not valid JSON')]);
        }
        await succeed(args);
        expect([readdirSync(folder), read('dump')]).toEqual([['dump'], whole]);
      },
    });
    expect(steps).toBeGreaterThan(3);
  });
});

describe('a single node', () => {
  const stopped = newFolder();
  let ports: readonly number[];

  function start(folder: string): readonly string[] {
    const file = `${folder}.yaml`;
    const node = { id: 'n1', host: '127.0.0.1', http: ports[0], rpc: ports[1], data: join(folder, 'n1') };
    writeFileSync(file, JSON.stringify({ cluster: 'one', partitions: 4, nodes: [node] }));
    return ['start', '--config', file, '--node', 'n1'];
  }

  /** Starts the node, runs a command against it, and kills it. */
  async function serve(folder: string, ...args: readonly string[]): Promise<void> {
    const node = new Program(MAIN, start(folder));
    try {
      await node.until(/^ready n1 /m);
      await succeed([...args, '--url', `127.0.0.1:${ports[0]}`]);
    } finally {
      node.child.kill('SIGKILL');
      await node.ended();
    }
  }

  beforeAll(async () => {
    ports = await freePorts(2);
    await serve(stopped, 'put', 'b', 'k', 'v');
  });

  it('starts after a kill at any step of its first start', async () => {
    const check = async (folder: string) => {
      const data = join(folder, 'n1');
      // Until the first change is logged, only the store has written, and opening it takes a fraction of a start.
      if (await hasLoggedChanges(join(data, 'log'))) await serve(folder, 'put', 'b', 'k', 'v');
      else expect(await objectsIn(data)).toBe(0);
    };
    expect(await killAtEveryStep({ prepare: start, check, done: /^ready n1 /m })).toBeGreaterThan(8);
  });

  it('keeps its data after a kill at any step of recover', async () => {
    const steps = await killAtEveryStep({
      prepare: (folder) => {
        cpSync(stopped, folder, { recursive: true });
        return ['recover', '--data', join(folder, 'n1'), '--yes'];
      },
      check: async (folder, args) => {
        await succeed(args);
        expect(await objectsIn(join(folder, 'n1'))).toBe(1);
      },
    });
    expect(steps).toBeGreaterThan(4);
  });

  it('turns a backup into a data folder by starting on it, which restore then refuses', async () => {
    const folder = newFolder();
    const restore = () => quorate(['restore', join(folder, 'n1'), '--new-cluster', newFolder()]);
    await serve(stopped, 'backup', join(folder, 'n1'));
    // This opens it as a store, but changes nothing.
    expect(await quorate(['recover', '--data', join(folder, 'n1'), '--yes'])).toMatchObject({ code: 2 });
    expect(await restore()).toMatchObject({ code: 0 });
    const node = new Program(MAIN, start(folder));
    await expect.poll(() => hasLoggedChanges(join(folder, 'n1', 'log'))).toBe(true);
    node.child.kill('SIGKILL');
    await node.ended();
    expect(await restore()).toMatchObject({ code: 2, stderr: expect.stringContaining(DATA_FOLDER) });
  });
});

it.each(['--data', '--new-cluster'])('restore refuses the folders that restore %s has made', async (option) => {
  const folder = newFolder();
  await succeed(['restore', backup, option, option === '--data' ? join(folder, 'a') : folder]);
  for (const restored of [folder, ...foldersIn(folder)]) {
    const { code, stderr } = await quorate(['restore', restored, '--new-cluster', newFolder()]);
    expect([code, stderr]).toEqual([2, expect.stringContaining(DATA_FOLDER)]);
  }
});
