import { X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Certificate, certificateAuthority } from './certificate-authority.ts';
import { certificateInFiles, ownCertificate } from './node-certificate.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
const startMs = Date.UTC(2030, 0, 1);
const authority = certificateAuthority(Buffer.alloc(32, 1));
let nowMs = startMs;
const clock = { wallMs: () => nowMs };

beforeEach(() => {
  nowMs = startMs;
});

describe("a node's own certificate", () => {
  const validNow = ({ cert }: Certificate): boolean => {
    const { validFrom, validTo } = new X509Certificate(cert);
    return Date.parse(validFrom) < nowMs && nowMs + 300 * DAY_MS < Date.parse(validTo);
  };

  it('stays for weeks, and is renewed long before it ends', async () => {
    const certificate = ownCertificate(() => authority, 'n1', ['h'], clock);
    const first = await certificate();
    nowMs += 29 * DAY_MS;
    expect(await certificate()).toBe(first);
    nowMs += 2 * DAY_MS;
    const second = await certificate();
    expect([second === first, validNow(second)]).toEqual([false, true]);
  });

  it.each([
    ['forwards', startMs + 20 * 365 * DAY_MS],
    ['back', startMs - 20 * 365 * DAY_MS],
  ])('is renewed when the clock of the machine jumps %s', async (_, laterMs) => {
    const certificate = ownCertificate(() => authority, 'n1', ['h'], clock);
    await certificate();
    nowMs = laterMs;
    expect(validNow(await certificate())).toBe(true);
  });
});

describe("the operator's certificate", () => {
  let folder: string;
  let lines: string[];
  const log = (_: object, message: string): void => void lines.push(message);
  const logger = { debug: log, info: log, warn: log, error: log };
  const issue = (days = 90): Certificate =>
    authority.issue('n1', ['h'], { fromMs: nowMs, untilMs: nowMs + days * DAY_MS });
  const files = (): Certificate => ({ cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') });
  const write = ({ cert, key }: Partial<Certificate>): void => {
    if (cert !== undefined) writeFileSync(files().cert, cert);
    if (key !== undefined) writeFileSync(files().key, key);
  };

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-tls-'));
    lines = [];
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it('is taken up when its files change', async () => {
    const [old, next] = [issue(), issue()];
    write(old);
    const certificate = certificateInFiles(files(), { clock, logger });
    const first = await certificate();
    expect([first, (await certificate()) === first]).toEqual([old, true]);
    write({ cert: next.cert });
    expect(await certificate()).toBe(first);
    write({ key: next.key });
    expect(await certificate()).toEqual(next);
    expect(lines).toEqual(['clients get the new certificate from now on']);
  });

  it('stays if the new one is no good, which is said once', async () => {
    write(issue());
    const certificate = certificateInFiles(files(), { clock, logger });
    const first = await certificate();
    write({ cert: 'nonsense' });
    for (let look = 0; look < 4; look++) expect(await certificate()).toBe(first);
    rmSync(files().key);
    expect(await certificate()).toBe(first);
    expect(lines).toEqual(['the new certificate is invalid: the previous one stays in use']);
  });

  it('must be good at the start', async () => {
    const certificate = certificateInFiles(files(), { clock, logger });
    await expect(certificate()).rejects.toThrow(/^tls\.(cert|key): cannot read /);
    write({ cert: issue().cert, key: issue().key });
    await expect(certificate()).rejects.toThrow(/^tls: expected a certificate and its key as PEM in .*mismatch/);
  });

  it('is warned of each day before it ends', async () => {
    write(issue(15));
    const certificate = certificateInFiles(files(), { clock, logger });
    await certificate();
    expect(lines).toEqual([]);
    for (let look = 0; look < 4; look++) {
      nowMs += DAY_MS * 0.75;
      await certificate();
    }
    expect(lines).toHaveLength(2);
  });
});
