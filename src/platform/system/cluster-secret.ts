/**
 * The secret of a cluster, and the keys derived from it: those for connections between nodes, that of the CA which
 * signs the nodes' certificates, and the operator's token. The file gives full access.
 *
 * During a rotation the file has two secrets. Keys of both are accepted, and the last line is the one in use: nodes
 * present certificates of it, and commands send its token. So a new secret is inserted above the old one, which remains
 * in use until every node and client has the new one as well.
 *
 * Each key is derived by HKDF (RFC 5869) with its own label, so that none reveals anything about the others.
 */
import { createHash, hkdfSync, randomBytes } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { FatalError, messageOf } from '../contracts/errors.ts';
import type { Logger, PeerKey } from '../contracts/ports.ts';
import { type CertificateAuthority, certificateAuthority } from './certificate-authority.ts';

export interface ClusterSecret {
  /** Keys that are accepted from other nodes. The first one, of the secret in use, is used to authenticate to them. */
  readonly peerKeys: readonly [PeerKey, ...PeerKey[]];
  /**
   * Seeds of 32 bytes from which the private keys of the CAs are derived. Clients trust all CAs; the first one signs.
   */
  readonly authoritySeeds: readonly [Buffer, ...Buffer[]];
  /** Tokens with full access. The first one is used by the commands on this machine. */
  readonly operatorTokens: readonly [string, ...string[]];
}

export const SECRET_VARIABLE = 'QUORATE_SECRET';
const SECRET_BYTES = 32;
/** The length of 32 random bytes in base64. */
const LENGTH_MIN = 43;
/** The secret in use, and its successor or predecessor. */
const SECRETS_MAX = 2;
/** The end of a path that is a secret in base64url or hex, or in padded base64, which may contain slashes. */
const SECRET_AS_NAME = new RegExp(`(?:[\\w-]{${LENGTH_MIN}}|[\\w+/]{${LENGTH_MIN - 1}}=+)\\s*$`);
const OPERATOR = 'qt_operator_';

export function newSecret(): string {
  return `${randomBytes(SECRET_BYTES).toString('base64url')}\n`;
}

/** The environment takes precedence over `file`. Errors: {@link FatalError} (2). */
export function readClusterSecret(file: string, environment = process.env): ClusterSecret {
  const given = environment[SECRET_VARIABLE];
  return given ? clusterSecret(given, SECRET_VARIABLE) : clusterSecret(textOf(file), file);
}

export const EXPOSED_SECRET = 'other users of this machine can read the secret of the cluster: chmod 600';

/** Whether other users can read the file. Only worth a warning: containers mount secrets like that. */
export function isExposed(file: string, environment = process.env): boolean {
  return !environment[SECRET_VARIABLE] && process.platform !== 'win32' && (statSync(file).mode & 0o007) !== 0;
}

/** `text` has one secret per line, the one in use last. */
export function clusterSecret(text: string, source: string): ClusterSecret {
  const lines = text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
  const [used, ...others] = lines.toReversed();
  const problem = (expected: string): FatalError => new FatalError(`${source}: expected ${expected}`, 2);
  if (used === undefined) throw problem('a secret, and found nothing');
  if (others.length >= SECRETS_MAX) throw problem(`at most ${SECRETS_MAX} lines with a secret each`);
  if (lines.some((line) => line.length < LENGTH_MIN))
    throw problem(`a secret of at least ${LENGTH_MIN} characters in each line: \`quorate init --hosts\` makes one`);
  return {
    peerKeys: [peerKey(used), ...others.map(peerKey)],
    authoritySeeds: [derived(used, 'authority'), ...others.map((other) => derived(other, 'authority'))],
    operatorTokens: [operatorToken(used), ...others.map(operatorToken)],
  };
}

function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    // The name may be the secret itself, pasted in the wrong place: then it must not be printed.
    if (SECRET_AS_NAME.test(file))
      throw new FatalError(
        `secret: cannot read the file, whose name looks like a secret: name a file, or put the secret in ${SECRET_VARIABLE}`,
        2,
      );
    throw new FatalError(`secret: cannot read ${file}: ${messageOf(error)}`, 2, { cause: error });
  }
}

function peerKey(secret: string): PeerKey {
  const key = derived(secret, 'peers');
  return { key, identity: createHash('sha256').update(key).digest('hex').slice(0, 32) };
}

const operatorToken = (secret: string): string => `${OPERATOR}${derived(secret, 'operator').toString('base64url')}`;

function derived(secret: string, label: string): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, '', `quorate ${label}`, SECRET_BYTES));
}

type Seeds = ClusterSecret['authoritySeeds'];

/**
 * The CAs of the secrets with which a node was started: one, or two during a rotation.
 *
 * The file determines which of the two is in use, and is read again each time. So once all clients trust both, the
 * nodes switch without a restart.
 */
export class Authorities {
  private readonly all: readonly CertificateAuthority[];
  private current: CertificateAuthority;

  constructor(
    private readonly seeds: Seeds,
    private readonly readSeeds: () => readonly Buffer[],
    private readonly logger: Pick<Logger, 'info' | 'warn'>,
  ) {
    const [used, ...others] = seeds;
    this.current = certificateAuthority(used);
    this.all = [this.current, ...others.map(certificateAuthority)];
  }

  /** The ids of all CAs, the one in use first. */
  get ids(): readonly string[] {
    const used = this.used();
    return [used, ...this.all.filter((one) => one !== used)].map(({ id }) => id);
  }

  /** The CA that signs. A secret added after the start is ignored until a restart: clients cannot trust it yet. */
  used(): CertificateAuthority {
    if (this.all.length === 1) return this.current;
    const next = this.inFile();
    if (next !== undefined && next !== this.current) {
      this.current = next;
      this.logger.info({ authority: next.id }, 'clients get certificates of the other secret from now on');
    }
    return this.current;
  }

  private inFile(): CertificateAuthority | undefined {
    try {
      const indexes = this.readSeeds().map((seed) => this.seeds.findIndex((own) => own.equals(seed)));
      return this.all[indexes.find((index) => index >= 0) ?? -1];
    } catch (error) {
      // The file may be being written.
      this.logger.warn({ reason: messageOf(error) }, 'the secret cannot be read: the previous one stays in use');
      return undefined;
    }
  }
}
