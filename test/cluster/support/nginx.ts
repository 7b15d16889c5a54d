/** nginx with the manual's configuration, changed as the manual says for an unsecured cluster. */
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { eventually } from '../../support/eventually.ts';
import { send } from './http-request.ts';

export const hasNginx = spawnSync('nginx', ['-v']).status === 0;

/** Returns its port. It runs until the test ends. */
export async function startDocumentedNginx(nodePorts: readonly number[]): Promise<number> {
  const [port = 0] = await freePorts(1);
  const folder = mkdtempSync(join(tmpdir(), 'quorate-nginx-'));
  const [, documented = ''] = /```nginx\n(.*?)```/s.exec(readFileSync('docs/reference/proxies.md', 'utf8')) ?? [];
  const site = documented
    .replace(/10\.0\.0\.(\d):8081/g, (_, number) => `127.0.0.1:${nodePorts[(number - 1) % nodePorts.length]}`)
    .replace('listen 443 ssl', `listen 127.0.0.1:${port}`)
    .replace('https://quorate', 'http://quorate')
    .replace(/^\s*proxy_ssl_.*\n/gm, '');
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${folder};`);
  const file = join(folder, 'nginx.conf');
  const main = `daemon off; master_process off; pid ${folder}/nginx.pid; events {}`;
  writeFileSync(file, `${main}\nhttp { access_log off; ${paths.join(' ')}\n${site}}\n`);
  const nginx = spawn('nginx', ['-e', 'stderr', '-p', folder, '-c', file], { stdio: 'ignore' });
  onTestFinished(() => {
    nginx.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  });
  const isReady = async () => (await send(port, '/readyz').catch(() => undefined))?.status === 200;
  await eventually(async () => nginx.exitCode !== null || (await isReady()));
  expect(nginx.exitCode).toBeNull();
  return port;
}
