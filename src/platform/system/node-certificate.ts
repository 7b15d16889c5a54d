import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { FatalError, messageOf } from '../contracts/errors.ts';
import type { Clock, Logger } from '../contracts/ports.ts';
import type { Certificate, CertificateAuthority } from './certificate-authority.ts';

/** Returns the current certificate. Call it periodically; the same object means that nothing has changed. */
export type CertificateSource = () => Promise<Certificate>;

const DAY_MS = 24 * 60 * 60 * 1000;
const VALID_MS = 365 * DAY_MS;
const RENEW_AFTER_MS = 30 * DAY_MS;
/** Failed checks in a row before an error is logged: the two files do not match while they are being replaced. */
const FAILURES_TO_LOG = 5;
/** The clock of a client may be this far behind. */
const SKEW_MS = DAY_MS;
/** An operator's certificate that expires this soon is worth a warning each day. */
const WARN_BEFORE_MS = 14 * DAY_MS;

/** Issues a new certificate when the CA changes, long before expiry, and when the clock was set back. */
export function ownCertificate(
  used: () => CertificateAuthority,
  node: string,
  hosts: readonly string[],
  clock: Pick<Clock, 'wallMs'>,
): CertificateSource {
  let current: Certificate | undefined;
  let signer: CertificateAuthority | undefined;
  let issuedMs = 0;
  return async () => {
    const authority = used();
    const nowMs = clock.wallMs();
    const isFresh = nowMs >= issuedMs - SKEW_MS / 2 && nowMs <= issuedMs + RENEW_AFTER_MS;
    if (current !== undefined && authority === signer && isFresh) return current;
    signer = authority;
    issuedMs = nowMs;
    current = authority.issue(node, hosts, { fromMs: nowMs - SKEW_MS, untilMs: nowMs + VALID_MS });
    return current;
  };
}

/**
 * Reads the files each time, since a symbolic link in their path may have changed. Invalid files are logged, and the
 * previous certificate remains in use. Errors: {@link FatalError} with exit code 2 if there is none yet.
 */
export function certificateInFiles(
  files: Certificate,
  { clock, logger }: { readonly clock: Pick<Clock, 'wallMs'>; readonly logger: Logger },
): CertificateSource {
  let current: Certificate | undefined;
  let failures = 0;
  let nextWarningMs = Number.NEGATIVE_INFINITY;
  return async () => {
    try {
      const [cert, key] = await Promise.all([textOf('tls.cert', files.cert), textOf('tls.key', files.key)]);
      if (cert !== current?.cert || key !== current.key) {
        checkPair({ cert, key }, files);
        if (current !== undefined) logger.info({ file: files.cert }, 'clients get the new certificate from now on');
        current = { cert, key };
        nextWarningMs = Number.NEGATIVE_INFINITY;
      }
      failures = 0;
    } catch (error) {
      if (current === undefined) throw error;
      if (++failures === FAILURES_TO_LOG)
        logger.error({ err: error }, 'the new certificate is invalid: the previous one stays in use');
    }
    const nowMs = clock.wallMs();
    const { validTo } = new X509Certificate(current.cert);
    if (Date.parse(validTo) - nowMs < WARN_BEFORE_MS && nowMs >= nextWarningMs) {
      nextWarningMs = nowMs + DAY_MS;
      logger.warn(
        { file: files.cert, validTo },
        'the certificate for clients expires soon, or has expired: replace its file',
      );
    }
    return current;
  };
}

async function textOf(setting: string, file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8');
  } catch (cause) {
    throw new FatalError(`${setting}: cannot read ${file}: ${messageOf(cause)}`, 2, { cause });
  }
}

/** OpenSSL's messages do not reveal the key. */
function checkPair(pair: Certificate, files: Certificate): void {
  try {
    new X509Certificate(pair.cert);
    createSecureContext(pair);
  } catch (cause) {
    const expected = `expected a certificate and its key as PEM in ${files.cert} and ${files.key}`;
    throw new FatalError(`tls: ${expected}: ${messageOf(cause)}`, 2, { cause });
  }
}
