import { certificateAuthority } from '../../src/platform/system/certificate-authority.ts';
import { readClusterSecret, SECRET_VARIABLE } from '../../src/platform/system/cluster-secret.ts';

export interface Operator {
  readonly token: string;
  /** Those of every request. */
  readonly headers: Readonly<Record<string, string>>;
  /** The certificates to trust, as PEM. */
  readonly ca: string;
}

let operator: Operator | undefined;

/**
 * How the benchmark reaches a closed cluster: as its operator, with the secret in the environment. Undefined for plain
 * HTTP, which gets no token.
 */
export function operatorAt(address: string): Operator | undefined {
  if (!address.startsWith('https:')) return undefined;
  operator ??= operatorOf(process.env);
  return operator;
}

/** The same, as options of a client. */
export function accessTo([address = '']: readonly string[]): Partial<Pick<Operator, 'token' | 'ca'>> {
  const { headers: _, ...access } = operatorAt(address) ?? {};
  return access;
}

/** Throws without a valid secret. */
function operatorOf(environment: NodeJS.ProcessEnv): Operator {
  if (!environment[SECRET_VARIABLE]) throw new Error(`an https --url needs the cluster's secret in ${SECRET_VARIABLE}`);
  const { operatorTokens, authoritySeeds } = readClusterSecret(SECRET_VARIABLE, environment);
  const [token] = operatorTokens;
  const ca = authoritySeeds.map((seed) => certificateAuthority(seed).cert).join('');
  return { token, headers: { Authorization: `Bearer ${token}` }, ca };
}
