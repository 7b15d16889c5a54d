/**
 * Real containers without a daemon: podman, with images and volumes in a folder of their own. They share this machine's
 * network, so each node has ports of its own.
 *
 * No registry of images is asked. The base image is made of Debian's packages and of this machine's Node.js, with npm
 * as it is set up here.
 */
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { eventually } from '../../support/eventually.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const NEEDED = ['podman', 'runc', 'debootstrap', 'pgrep', 'pkill'];
const BASE = 'localhost/base';

/** Why there can be no containers here; undefined where there can. */
export const WHY_NO_CONTAINERS: string | undefined = whyNot();

function whyNot(): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'only root on Linux can make a base image';
  const missing = NEEDED.filter((program) => !existsSync(pathOf(program)));
  return missing.length === 0 ? undefined : `there is no ${missing.join(', no ')}`;
}

function pathOf(program: string): string {
  try {
    return execFileSync('sh', ['-c', `command -v ${program}`], { encoding: 'utf8' }).trim();
  } catch {
    return '';
  }
}

export class Containers {
  readonly folder = mkdtempSync(join(tmpdir(), 'quorate-containers-'));
  private readonly env: NodeJS.ProcessEnv;

  constructor() {
    const storage = join(this.folder, 'storage.conf');
    const containers = join(this.folder, 'containers.conf');
    const [graph, run] = ['images', 'run'].map((name) => join(this.folder, name));
    // Otherwise podman mounts its folder of layers onto itself. It can leave that mount behind, which blocks the removal.
    const noMount = '[storage.options.overlay]\nskip_mount_home = "true"\n';
    writeFileSync(storage, `[storage]\ndriver = "${driver()}"\ngraphroot = "${graph}"\nrunroot = "${run}"\n${noMount}`);
    // More than the limits of this process is refused to a container within a container.
    const limits = '"nofile=4096:4096", "nproc=4096:4096"';
    writeFileSync(
      containers,
      `[containers]\nnetns = "host"\ndefault_ulimits = [${limits}]\n[engine]\nruntime = "runc"\n`,
    );
    this.env = { ...process.env, CONTAINERS_STORAGE_CONF: storage, CONTAINERS_CONF: containers };
  }

  /** Runs `podman` and returns what it printed. Errors: also with what it printed. */
  async podman(...args: readonly string[]): Promise<string> {
    return (await this.run('podman', args)).stdout;
  }

  /** Everything that a container has printed. */
  async logs(name: string): Promise<string> {
    const { stdout, stderr } = await this.run('podman', ['logs', name]);
    return stdout + stderr;
  }

  /** Builds the project's image as `name`, as a user would from a clone. */
  async build(name: string): Promise<void> {
    await this.makeBase();
    const npmrc = join(homedir(), '.npmrc');
    const secret = existsSync(npmrc) ? ['--secret', `id=npmrc,src=${npmrc}`] : [];
    const how = ['--isolation', 'chroot', '--layers=false', '--quiet', ...secret];
    await this.podman('build', ...how, '--build-arg', `NODE=${BASE}`, '-f', 'deploy/Dockerfile', '-t', name, '.');
  }

  async remove(): Promise<void> {
    await this.podman('rm', '--all', '--force', '--time', '0');
    await this.stopMonitors();
    rmSync(this.folder, { recursive: true, force: true });
  }

  /**
   * Each container and each `exec` has a monitor, which outlives it by up to five minutes. It then runs podman to clean
   * up, and that creates files in the folder.
   */
  private async stopMonitors(): Promise<void> {
    spawnSync('pkill', ['-KILL', '--full', `^[^ ]*conmon .* ${this.folder}/`]);
    await eventually(async () => spawnSync('pgrep', ['--full', `${this.folder}/`]).status !== 0);
  }

  private async makeBase(): Promise<void> {
    const root = join(this.folder, 'base');
    // The packages need only be unpacked: nothing in the image runs their scripts.
    const [release = '', mirror = ''] = debian();
    await this.run('debootstrap', ['--foreign', '--variant=minbase', '--include=libstdc++6', release, root, mirror]);
    // Where debootstrap cannot mount it, it leaves a link.
    rmSync(join(root, 'proc'), { recursive: true });
    for (const folder of ['proc', 'usr/local/bin']) mkdirSync(join(root, folder), { recursive: true });
    const bin = join(root, 'usr/bin');
    copyFileSync(process.execPath, join(bin, 'node'));
    const modules = execFileSync('npm', ['root', '--global'], { encoding: 'utf8' }).trim();
    cpSync(join(modules, 'npm'), join(root, 'usr/lib/node_modules/npm'), { recursive: true });
    for (const name of ['npm', 'npx']) symlinkSync(`../lib/node_modules/npm/bin/${name}-cli.js`, join(bin, name));
    const settings = execFileSync('npm', ['config', 'get', 'globalconfig'], { encoding: 'utf8' }).trim();
    for (const file of [settings, '/etc/ssl/certs/ca-certificates.crt']) {
      if (!existsSync(file)) continue;
      mkdirSync(join(root, dirname(file)), { recursive: true });
      copyFileSync(file, join(root, file));
    }
    const archive = `${root}.tar`;
    const unused = ['debootstrap', 'var/cache', 'var/lib/apt', 'usr/share/doc', 'usr/share/locale', 'usr/share/man'];
    await this.run('tar', ['-C', root, ...unused.map((path) => `--exclude=./${path}`), '-cf', archive, '.']);
    await this.podman('import', '--quiet', archive, BASE);
    for (const made of [root, archive]) rmSync(made, { recursive: true });
  }

  private run(program: string, args: readonly string[]): Promise<{ readonly stdout: string; readonly stderr: string }> {
    return promisify(execFile)(program, args, { cwd: ROOT, env: this.env, maxBuffer: 1 << 26 });
  }
}

/** Layers where this machine can mount them, else a whole copy for each container. */
function driver(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-overlay-'));
  const place = ['--root', folder, '--runroot', folder];
  const { status } = spawnSync('podman', [...place, '--storage-driver', 'overlay', 'info']);
  rmSync(folder, { recursive: true, force: true });
  return status === 0 ? 'overlay' : 'vfs';
}

/** This machine's release, and where it has its packages from. */
function debian(): readonly string[] {
  const script = `. /etc/os-release; echo $VERSION_CODENAME; apt-get indextargets --format '$(SITE)' | grep -m 1 '/debian/*$'`;
  return execFileSync('sh', ['-c', script], { encoding: 'utf8' }).trim().split('\n');
}
