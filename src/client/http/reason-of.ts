import { types } from 'node:util';
import { messageOf } from '../../platform/contracts/errors.ts';

/** `ECONNREFUSED` and the like, otherwise the error's message. */
export function reasonOf(error: unknown): string {
  if (!(types.isNativeError(error) && 'code' in error && typeof error.code === 'string')) return messageOf(error);
  if (error.code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `${messageOf(error)} Use a name that its certificate has`;
  return UNTRUSTED.has(error.code) ? `${error.code}: the client does not trust its certificate${REMEDY}` : error.code;
}

const REMEDY =
  '. Pass the certificate of its authority as `ca`, or in a file that the variable NODE_EXTRA_CA_CERTS names';

/** OpenSSL's reasons for certificates of an authority that the client does not know. */
const UNTRUSTED: ReadonlySet<string> = new Set([
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
]);
