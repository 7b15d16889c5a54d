import { X509Certificate } from 'node:crypto';
import { type ConnectionOptions, checkServerIdentity, createSecureContext, type SecureContext } from 'node:tls';
import type { ClientOptions } from '../calls/call-options.ts';
import { badOption } from '../client-error.ts';

export interface Credentials {
  readonly headers: Readonly<Record<string, string>>;
  /** Default: Node's own authorities. Cached, since creating one takes as long as a request. */
  readonly secureContext?: SecureContext;
  /**
   * The certificates of `secureContext`. An agent that a program substitutes keeps its connections apart by them, and a
   * proxy agent may pass on nothing else.
   */
  readonly ca?: string;
  /** Default: the certificate must have the name or address in the URL. */
  readonly checkServerIdentity?: NonNullable<ConnectionOptions['checkServerIdentity']>;
}

/** Errors: `ClientError` `bad-parameter`, which does not reveal the token. */
export function credentialsOf({ token, ca }: Pick<ClientOptions, 'token' | 'ca'>): Credentials {
  if (token !== undefined && !(typeof token === 'string' && /^[\x21-\x7e]+$/.test(token)))
    throw badOption('token: expected the text that `quorate token add` has printed, without spaces');
  const headers: Credentials['headers'] = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return ca === undefined ? { headers } : { headers, ...trusting(ca) };
}

/**
 * Trusts each of the certificates, not only a root: a company's file often has the node's own and that of the authority
 * that has issued it. A node that presents one of them is the right one, whatever its hostname.
 */
function trusting(ca: string | Uint8Array): Omit<Credentials, 'headers'> {
  try {
    const text = Buffer.from(ca).toString('latin1');
    new X509Certificate(text);
    const isAmongThem = (raw: Buffer): boolean => text.replace(/\s/g, '').includes(raw.toString('base64'));
    return {
      ca: text,
      secureContext: createSecureContext({ ca: text, allowPartialTrustChain: true }),
      checkServerIdentity: (host, cert) => (isAmongThem(cert.raw) ? undefined : checkServerIdentity(host, cert)),
    };
  } catch {
    throw badOption('ca: expected certificates as PEM, such as `quorate ca` prints, and not the name of their file');
  }
}
