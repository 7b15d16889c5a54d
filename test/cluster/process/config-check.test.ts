/** `quorate config check`, compared with `quorate start`. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { parse } from 'yaml';
import { certificateAuthority } from '../../../src/platform/system/certificate-authority.ts';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { Program } from '../../support/child-process.ts';

const SECRET = newSecret().trim();
const validity = { fromMs: Date.now() - 1000, untilMs: Date.now() + 60_000 };
const PEM = certificateAuthority(Buffer.alloc(32, 1)).issue('n1', ['localhost'], validity);
const KEY_LINE = PEM.key.split('\n')[1] ?? '';
const [http = 0, rpc, ...others] = await freePorts(4);
const N1 = { id: 'n1', host: '127.0.0.1', http, rpc };
const N2 = { id: 'n2', host: '127.0.0.1', http: others[0], rpc: others[1] };

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-check-'));
  const files = { 'cluster.secret': SECRET, 'cert.pem': PEM.cert, 'key.pem': PEM.key };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text, { mode: 0o600 });
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

function configure(settings: object): void {
  writeFileSync(join(folder, 'cluster.yaml'), JSON.stringify({ cluster: 'shop', nodes: [N1], ...settings }));
}

async function quorate(args: readonly string[], env: Readonly<Record<string, string>> = {}) {
  const { code, stdout, stderr } = await new Program('src/main.js', args, env, folder).finish();
  for (const secret of [SECRET, KEY_LINE]) expect(`${stdout}${stderr}`).not.toContain(secret);
  return { code, stdout: `${stdout}`, stderr };
}

it('prints the effective settings and the warnings, without secrets, a data folder or a port', async ({
  onTestFinished,
}) => {
  const taken = createServer().listen(http, '127.0.0.1');
  onTestFinished(() => void taken.close());
  configure({ limits: { siblings: 4 }, tls: { cert: 'cert.pem', key: 'key.pem' } });
  const before = readdirSync(folder);
  const env = { QUORATE_SECRET: SECRET, QUORATE_LIMITS_SIBLINGS: '8', QUORATE_DURABILTY: 'os' };
  const { code, stdout, stderr } = await quorate(['config', 'check'], env);
  expect(code).toBe(0);
  expect(stdout).toContain('# Runs here: n1\n# Set in the environment: QUORATE_LIMITS_SIBLINGS, QUORATE_SECRET\n');
  expect(parse(stdout)).toMatchObject({ durability: 'flush', limits: { siblings: 8 }, secret: '$QUORATE_SECRET' });
  expect(stderr).toMatch(/QUORATE_DURABILTY is not a setting.*the certificate for clients expires soon/s);
  expect(readdirSync(folder)).toEqual(before);
});

it.each<[string, object, Record<string, string>?]>([
  ['limits.sibling: unknown key', { limits: { sibling: 1 } }],
  ['QUORATE_TIMEOUTS_REQUEST: expected a duration', {}, { QUORATE_TIMEOUTS_REQUEST: '5' }],
  ['no node n1 in the configuration', { nodes: [N2] }],
  ['secret: cannot read /', { secret: 'missing.secret' }],
  ['QUORATE_SECRET: expected a secret of at least', {}, { QUORATE_SECRET: 'short' }],
  ['whose name looks like a secret', { secret: SECRET }],
  ['tls: expected a certificate and its key', { secret: 'cluster.secret', tls: { cert: 'key.pem', key: 'cert.pem' } }],
  ['tls.key: expected the name of a PEM file', { secret: 'cluster.secret', tls: { cert: 'cert.pem', key: PEM.key } }],
  ['cannot create a cluster', { nodes: [{ ...N1, weight: 0 }] }],
])('fails as start does: %s', async (message, settings, env) => {
  configure(settings);
  const checked = await quorate(['config', 'check', '--node', 'n1'], env);
  expect(checked).toEqual({ code: 2, stdout: '', stderr: expect.stringContaining(message) });
  const started = await quorate(['start', '--node', 'n1', '--log-level', 'error'], env);
  expect(started).toEqual(checked);
});

it('only warns of too few nodes if they may be members of a cluster', async () => {
  configure({ nodes: [N1, N2] });
  mkdirSync(join(folder, 'data/n1'), { recursive: true });
  const { code, stderr } = await quorate(['config', 'check']);
  expect({ code, stderr }).toEqual({
    code: 0,
    stderr: expect.stringContaining('valid only for a cluster that exists'),
  });
});
