/**
 * The browsers that are installed: `chromium` and `firefox-esr` on the path. Without one, the tests that need it say
 * so, and are skipped.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { accessSync, constants, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';
import { eventually } from './eventually.ts';

const chromiumPath = programPath('chromium');

export const hasBrowser = chromiumPath !== undefined;

/** It speaks to nobody but the pages that it is given. */
export function launchBrowser(): Promise<Browser> {
  if (chromiumPath === undefined) throw new Error('there is no chromium on the path');
  const quiet = ['background-networking', 'component-update', 'sync', 'quic', 'gpu'].map((name) => `--disable-${name}`);
  const isRoot = process.getuid?.() === 0;
  return chromium.launch({
    executablePath: chromiumPath,
    chromiumSandbox: !isRoot,
    args: [...quiet, '--no-first-run'],
  });
}

function programPath(name: string): string | undefined {
  const folders = (process.env.PATH ?? '').split(delimiter);
  return folders.map((folder) => join(folder, name)).find(isExecutable);
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

const firefoxPath = programPath('firefox-esr');
export const hasFirefox = firefoxPath !== undefined;

/** No updates, no first page, no questions to Mozilla; and a free port, which it writes into its profile. */
const SETTINGS = {
  'marionette.port': 0,
  'browser.startup.page': 0,
  'app.update.enabled': false,
  'app.normandy.enabled': false,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  'datareporting.policy.dataSubmissionEnabled': false,
  'browser.safebrowsing.update.enabled': false,
  'services.settings.server': 'data:,',
};

/** Speaks Marionette, Firefox's own remote protocol: Playwright wants a build of its own. */
export class Firefox {
  private readonly waiting = new Map<number, (answer: readonly [error: unknown, result: unknown]) => void>();
  private rest = Buffer.alloc(0);
  private last = 0;

  private constructor(
    private readonly process: ChildProcess,
    private readonly profile: string,
    private readonly socket: Socket,
  ) {
    socket.on('data', (bytes) => this.take(bytes));
  }

  static async launch(): Promise<Firefox> {
    if (firefoxPath === undefined) throw new Error('there is no firefox-esr on the path');
    const profile = mkdtempSync(join(tmpdir(), 'quorate-firefox-'));
    const lines = Object.entries(SETTINGS).map((setting) => `user_pref(${JSON.stringify(setting).slice(1, -1)});`);
    writeFileSync(join(profile, 'user.js'), lines.join('\n'));
    const process = spawn(firefoxPath, ['--headless', '--marionette', '--no-remote', '--profile', profile], {
      stdio: 'ignore',
    });
    let port = 0;
    await eventually(() => {
      try {
        port = Number(readFileSync(join(profile, 'MarionetteActivePort'), 'utf8'));
      } catch {}
      return Promise.resolve(port > 0);
    });
    const browser = new Firefox(process, profile, connect(port, '127.0.0.1'));
    await browser.send('WebDriver:NewSession', {});
    return browser;
  }

  async open(url: string): Promise<void> {
    await this.send('WebDriver:Navigate', { url });
  }

  async reload(): Promise<void> {
    await this.send('WebDriver:Refresh', {});
  }

  /** Without waiting: the command of the protocol expects another document. */
  async back(): Promise<void> {
    await this.run('history.back()');
  }

  /** Runs the body of a function in the page, and returns its result. */
  async run(script: string, ...args: readonly string[]): Promise<unknown> {
    const { value } = (await this.send('WebDriver:ExecuteScript', { script, args })) as { readonly value: unknown };
    return value;
  }

  async close(): Promise<void> {
    const ended = new Promise((resolve) => this.process.once('exit', resolve));
    this.socket.destroy();
    this.process.kill('SIGKILL');
    await ended;
    rmSync(this.profile, { recursive: true, force: true, maxRetries: 5 });
  }

  private send(command: string, parameters: object): Promise<unknown> {
    const id = ++this.last;
    const message = JSON.stringify([0, id, command, parameters]);
    this.socket.write(`${Buffer.byteLength(message)}:${message}`);
    return new Promise((resolve, reject) =>
      this.waiting.set(id, ([error, result]) => {
        if (error === null) resolve(result);
        else reject(new Error(`${command}: ${JSON.stringify(error)}`));
      }),
    );
  }

  /** Messages begin with their length. The first one is a greeting. */
  private take(bytes: Buffer): void {
    this.rest = Buffer.concat([this.rest, bytes]);
    for (;;) {
      const colon = this.rest.indexOf(':');
      const end = colon + 1 + Number(this.rest.subarray(0, Math.max(0, colon)).toString());
      if (colon < 0 || this.rest.length < end) return;
      const message = JSON.parse(this.rest.subarray(colon + 1, end).toString());
      this.rest = this.rest.subarray(end);
      if (!Array.isArray(message)) continue;
      const [, id, error, result] = message;
      this.waiting.get(id)?.([error, result]);
      this.waiting.delete(id);
    }
  }
}
