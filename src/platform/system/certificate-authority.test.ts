import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { certificateAuthority } from './certificate-authority.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
const fromMs = Date.UTC(2049, 11, 31);
const year = { fromMs, untilMs: fromMs + 365 * DAY_MS };
const seed = Buffer.alloc(32, 7);

describe('the authority of a cluster', () => {
  it('has the same key wherever the secret is, and another one for another secret', () => {
    const [one, same, other] = [seed, Buffer.from(seed), Buffer.alloc(32, 8)].map(certificateAuthority);
    const leaf = new X509Certificate(one?.issue('n1', ['n1.example'], year).cert ?? '');
    const trusts = (authority = '') => leaf.verify(new X509Certificate(authority).publicKey);
    expect([trusts(one?.cert), trusts(same?.cert), trusts(other?.cert)]).toEqual([true, true, false]);
    const names = [one, same, other].map((authority) => new X509Certificate(authority?.cert ?? '').subject);
    expect(names[0]).toBe(names[1]);
    expect(names[0]).not.toBe(names[2]);
  });

  it('signs for the names and addresses of a node, for a time', () => {
    const hosts = ['db_1.example', 'localhost', '10.0.0.1', '::1', 'fe80::1%eth0', '::ffff:10.0.0.9'];
    const leaf = new X509Certificate(certificateAuthority(seed).issue('n1', hosts, year).cert);
    for (const host of ['db_1.example', 'localhost']) expect(leaf.checkHost(host)).toBe(host);
    for (const address of ['10.0.0.1', '::1', 'fe80::1', '::ffff:a00:9']) expect(leaf.checkIP(address)).toBe(address);
    expect([leaf.checkHost('other.example'), leaf.checkIP('10.0.0.2')]).toEqual([undefined, undefined]);
    expect([leaf.subject, leaf.ca]).toEqual(['CN=n1', false]);
    expect([Date.parse(leaf.validFrom), Date.parse(leaf.validTo)]).toEqual([year.fromMs, year.untilMs]);
  });

  it('makes certificates of any secret', () => {
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), (bytes) => {
        const { cert, issue } = certificateAuthority(bytes);
        const [authority, leaf] = [cert, issue('n', ['h'], year).cert].map((pem) => new X509Certificate(pem));
        expect(authority?.ca && authority.checkIssued(authority) && leaf?.checkIssued(authority)).toBe(true);
      }),
      { numRuns: 20 },
    );
  });

  it.skipIf(!hasOpenssl())('passes the strict checks of openssl', () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-ca-'));
    const file = (name: string, text: string): string => {
      writeFileSync(join(folder, name), text);
      return join(folder, name);
    };
    try {
      const { cert, issue } = certificateAuthority(seed);
      const [ca, leaf] = [file('ca.pem', cert), file('n1.pem', issue('n1', ['n1.example', '::1'], year).cert)];
      const verify = (...more: readonly string[]): string => {
        const time = ['-attime', String(year.fromMs / 1000 + 1)];
        const options = ['verify', '-x509_strict', '-check_ss_sig', '-purpose', 'sslserver', '-CAfile', ca];
        return execFileSync('openssl', [...options, ...time, ...more, leaf], { encoding: 'utf8', stdio: 'pipe' });
      };
      expect(verify('-verify_hostname', 'n1.example')).toBe(`${leaf}: OK\n`);
      expect(verify('-verify_ip', '::1')).toBe(`${leaf}: OK\n`);
      expect(() => verify('-verify_hostname', 'n2.example')).toThrow(/hostname mismatch/i);
      expect(() => verify('-attime', String(year.untilMs / 1000 + 1))).toThrow(/expired/);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});

function hasOpenssl(): boolean {
  try {
    return execFileSync('openssl', ['version'], { encoding: 'utf8' }).startsWith('OpenSSL');
  } catch {
    return false;
  }
}
