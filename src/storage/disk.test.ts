import { execFileSync } from 'node:child_process';
import { mkdtempSync, promises, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';

/** Hides `frsize`, which `statfs` reports only since Node.js 26. */
function asOlderNode(): void {
  const { statfs } = promises;
  vi.spyOn(promises, 'statfs').mockImplementation(async (path) => ({ ...(await statfs(path)), frsize: undefined }));
  syncBuiltinESMExports();
}

describe.skipIf(process.platform !== 'linux')('the space of a disk', () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-blocks-'));
  });
  afterEach(() => {
    vi.unstubAllEnvs();
    vi.restoreAllMocks();
    syncBuiltinESMExports();
    rmSync(folder, { recursive: true });
  });

  /** Asks a new instance of the module, which caches the size of a file system's blocks. */
  async function total(): Promise<number> {
    const { diskSpaceOf }: typeof import('./disk.ts') = await import(`./disk.ts?${folder}`);
    return (await diskSpaceOf(folder)).total;
  }

  it('is what df says', async () => {
    const blocks = execFileSync('df', ['--block-size=1', '--output=size', folder], { encoding: 'utf8' }).split('\n')[1];
    expect(await total()).toBe(Number(blocks));
  });

  it('is counted in the blocks of the file system, not in those of a good transfer', async () => {
    asOlderNode();
    const { blocks, bsize } = statfsSync(folder);
    vi.stubEnv('PATH', `${folder}${delimiter}${process.env.PATH}`);
    writeFileSync(join(folder, 'stat'), `#!/bin/sh\n[ "$*" = "-f -c %S ${folder}" ] && echo ${bsize / 256}\n`, {
      mode: 0o755,
    });
    expect(await total()).toBe((blocks * bsize) / 256);
  });

  it('is not overstated where nothing tells the size of a block', async () => {
    asOlderNode();
    const { blocks, bsize } = statfsSync(folder);
    vi.stubEnv('PATH', folder);
    expect(await total()).toBe(blocks * Math.min(bsize, 4096));
  });
});
