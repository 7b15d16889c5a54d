/**
 * The certificate authority (CA) that signs the certificates of a cluster's nodes. Its key is derived from the
 * cluster's secret, so every node has it, and a client needs only one CA certificate to trust all nodes (RFC 5280).
 */
import {
  createECDH,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  randomBytes,
  sign,
} from 'node:crypto';
import { isIP } from 'node:net';
import {
  bitString,
  explicit,
  implicit,
  integer,
  objectIdentifier,
  octetString,
  sequence,
  set,
  TRUE,
  time,
  utf8String,
} from './der.ts';

export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

export interface CertificateAuthority {
  /** Part of the CA's name, which is public. */
  readonly id: string;
  /** The CA's own certificate as PEM. Its signature differs each time, but all of them are equivalent. */
  readonly cert: string;
  /** Issues a certificate for a new key. `hosts`: the names and addresses at which clients reach the node. */
  issue(name: string, hosts: readonly string[], validity: Validity): Certificate;
}

/** In ms since 1970. */
export interface Validity {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The order n of the curve P-256 (SEC 2, 2.4.2). */
const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;
/** 16 bytes more than the key, so that the remainder modulo the order is almost uniform (FIPS 186-5, A.2.1). */
const SCALAR_BYTES = 48;
/** Ends in the year that means "no expiry" (RFC 5280, 4.1.2.5). */
const ALWAYS: Validity = { fromMs: Date.UTC(2020), untilMs: Date.UTC(9999, 11, 31, 23, 59, 59) };

const OID = {
  ecPublicKey: '1.2.840.10045.2.1',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  commonName: '2.5.4.3',
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyIdentifier: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
} as const;

const ECDSA = sequence(objectIdentifier(OID.ecdsaWithSha256));
/** Bits of `keyUsage`: digitalSignature, and keyCertSign. */
const SIGNS_HANDSHAKES = bitString(Buffer.of(0x80), 7);
const SIGNS_CERTIFICATES = bitString(Buffer.of(0x04), 2);
const NO_AUTHORITY = sequence();
const AUTHORITY_OVER_NODES = sequence(TRUE, integer(Buffer.of(0)));

export function certificateAuthority(seed: Uint8Array): CertificateAuthority {
  const key = privateKeyOf(seed);
  const publicKey = publicKeyOf(key);
  const keyId = keyIdOf(publicKey);
  // Clients that trust two CAs select one by its name.
  const id = keyId.toString('hex', 0, 8);
  const name = nameOf(`Quorate authority ${id}`);
  const signed = (subject: Buffer, subjectKey: Buffer, validity: Validity, extensions: readonly Buffer[]): string => {
    const content = sequence(
      explicit(0, integer(Buffer.of(2))),
      integer(randomBytes(16)),
      ECDSA,
      name,
      sequence(time(validity.fromMs), time(validity.untilMs)),
      subject,
      subjectKey,
      explicit(
        3,
        sequence(
          extension(OID.subjectKeyIdentifier, octetString(keyIdOf(subjectKey))),
          extension(OID.authorityKeyIdentifier, sequence(implicit(0, keyId))),
          ...extensions,
        ),
      ),
    );
    return pem('CERTIFICATE', sequence(content, ECDSA, bitString(sign('sha256', content, key))));
  };
  return {
    id,
    cert: signed(name, publicKey, ALWAYS, [
      critical(OID.basicConstraints, AUTHORITY_OVER_NODES),
      critical(OID.keyUsage, SIGNS_CERTIFICATES),
    ]),
    issue(node, hosts, validity) {
      const own = generateKeyPairSync('ec', { namedCurve: 'P-256' });
      const cert = signed(nameOf(node), own.publicKey.export({ type: 'spki', format: 'der' }), validity, [
        critical(OID.basicConstraints, NO_AUTHORITY),
        critical(OID.keyUsage, SIGNS_HANDSHAKES),
        extension(OID.extendedKeyUsage, sequence(objectIdentifier(OID.serverAuth))),
        extension(OID.subjectAltName, sequence(...hosts.map(generalName))),
      ]);
      return { cert, key: own.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString() };
    },
  };
}

function privateKeyOf(seed: Uint8Array): KeyObject {
  const wide = Buffer.from(hkdfSync('sha256', seed, '', 'P-256', SCALAR_BYTES)).toString('hex');
  const scalar = (BigInt(`0x${wide}`) % (P256_ORDER - 1n)) + 1n;
  const d = Buffer.from(scalar.toString(16).padStart(64, '0'), 'hex');
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(d);
  // The uncompressed form: 4, then both coordinates.
  const point = curve.getPublicKey();
  const text = (bytes: Buffer): string => bytes.toString('base64url');
  const coordinates = { x: text(point.subarray(1, 33)), y: text(point.subarray(33)) };
  return createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d: text(d), ...coordinates } });
}

const publicKeyOf = (key: KeyObject): Buffer => createPublicKey(key).export({ type: 'spki', format: 'der' });

/** The key identifier (RFC 7093, 2). */
const keyIdOf = (publicKey: Buffer): Buffer => createHash('sha256').update(publicKey).digest().subarray(0, 20);

const nameOf = (commonName: string): Buffer =>
  sequence(set(sequence(objectIdentifier(OID.commonName), utf8String(commonName))));

const extension = (id: string, value: Buffer): Buffer => sequence(objectIdentifier(id), octetString(value));

/** A critical extension: a client that does not know it must reject the certificate. */
const critical = (id: string, value: Buffer): Buffer => sequence(objectIdentifier(id), TRUE, octetString(value));

/** `[2]` is a DNS name, `[7]` an IP address. */
function generalName(host: string): Buffer {
  return isIP(host) === 0 ? implicit(2, Buffer.from(host, 'latin1')) : implicit(7, addressBytes(host));
}

function addressBytes(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split('.').map(Number));
  // `URL` normalizes to the short form without decimal parts. The zone is only valid on one machine.
  const short = new URL(`http://[${address.replace(/%.*/, '')}]`).hostname.slice(1, -1);
  const [head = [], tail = []] = short.split('::').map((half) => half.split(':').filter((part) => part !== ''));
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0');
  return Buffer.from([...head, ...zeros, ...tail].map((part) => part.padStart(4, '0')).join(''), 'hex');
}

function pem(label: string, der: Buffer): string {
  const lines = der.toString('base64').match(/.{1,64}/g) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ''].join('\n');
}
