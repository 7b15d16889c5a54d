import * as crypto from 'node:crypto';
import { type AccessRules, describePermission, isAllowed, type Permission } from '../../core/access/access-rules.ts';
import type { AccessToken, ClusterAccess } from '../../core/cluster/access.ts';
import { StoreError } from '../../platform/contracts/errors.ts';

export interface AuthState {
  /** The cluster's access state from which `rules` was derived. */
  readonly state: ClusterAccess | undefined;
  /** `anybody`: an anonymous client of an unsecured cluster, who may do everything but manage tokens. */
  readonly rules: AccessRules | 'operator' | 'anybody';
}

export interface Bearer {
  /** The bearer token that was sent. It may not be one of this cluster's: a proxy may have added it. */
  readonly token: string | undefined;
  /** The permissions of its token. Undefined until it has been checked. */
  auth: AuthState | undefined;
  /** The permission that it needs for as long as it lasts. Undefined if any token will do. */
  readonly permissionOf?: (() => Permission) | undefined;
}

export interface AccessOptions {
  /** Tokens with full access, whatever the cluster's access state is. */
  readonly operatorTokens: readonly string[];
  /** The cluster's access state. Undefined while this node does not have it yet. */
  readonly state: () => ClusterAccess | undefined;
}

/** The prefix of all tokens, by which secret scanners recognize them. */
const TOKEN_PREFIX = 'qt_';

/**
 * Authenticates and authorizes requests by their bearer token.
 *
 * 1. A secured cluster serves only requests with a token.
 * 2. An unsecured one enforces the rules of tokens that are sent, so that programs can be tested beforehand.
 * 3. No response, error or log line contains any part of a token, and digests are compared in constant time.
 */
export class Guard {
  /** Requests admitted without a token, because the cluster is not secured. */
  withoutToken = 0;
  private readonly operators: readonly Buffer[];
  private tokens: readonly AccessToken[] = [];
  /** Derived from `tokens`. */
  private byId: ReadonlyMap<string, KnownToken> = new Map();

  constructor(private readonly options: AccessOptions) {
    this.operators = options.operatorTokens.map(digestOf);
  }

  /** Whether clients need a token. True while this node does not know it. */
  get isSecured(): boolean {
    return this.options.state()?.isClosed ?? true;
  }

  /** An opaque value that changes whenever permissions change. */
  get version(): unknown {
    return this.options.state();
  }

  /** Without `permissionOf`, any token will do. Errors: `unauthorized`, `forbidden`, `not-ready`. */
  check(bearer: Bearer, permissionOf?: () => Permission): void {
    const state = this.options.state();
    if (bearer.auth === undefined || bearer.auth.state !== state) {
      const rules = this.rulesFor(bearer.token, state);
      if (rules === 'anybody' && bearer.auth === undefined) this.withoutToken++;
      bearer.auth = { state, rules };
    }
    const { rules } = bearer.auth;
    if (rules === 'operator' || permissionOf === undefined) return;
    const permission = permissionOf();
    if (rules === 'anybody') {
      if (permission.kind === 'access')
        throw new StoreError('unauthorized', 'only an administrator with a token may do this');
    } else if (!isAllowed(rules, permission)) {
      throw new StoreError('forbidden', `the token lacks the right: ${describePermission(permission)}`);
    }
  }

  /**
   * Returns an error if an admitted request has lost its permission. Call it after a wait, before sending data or
   * applying a change. Unless the cluster's tokens have changed, this only compares two references.
   */
  rejection(bearer: Bearer): StoreError | undefined {
    const { auth, permissionOf } = bearer;
    if (auth === undefined || auth.state === this.options.state()) return undefined;
    try {
      this.check(bearer, permissionOf);
      return undefined;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // A second call must return the same error.
      bearer.auth = auth;
      return error;
    }
  }

  /** The name of a token that {@link check} has accepted. */
  nameOf({ token, auth }: Bearer): string | undefined {
    if (token === undefined || auth === undefined || auth.rules === 'anybody') return undefined;
    return auth.rules === 'operator' ? 'operator' : this.byId.get(idOf(token))?.name;
  }

  /** Whether {@link check} would succeed. */
  allows(bearer: Bearer, permission: Permission): boolean {
    try {
      this.check(bearer, () => permission);
      return true;
    } catch (error) {
      if (error instanceof StoreError) return false;
      throw error;
    }
  }

  private rulesFor(sent: string | undefined, state: ClusterAccess | undefined): AuthState['rules'] {
    const token = sent?.startsWith(TOKEN_PREFIX) ? sent : undefined;
    const digest = token === undefined ? NO_DIGEST : digestOf(token);
    if (this.operators.some((operator) => crypto.timingSafeEqual(operator, digest))) return 'operator';
    if (state === undefined) throw new StoreError('not-ready', 'this node does not know yet who may use the cluster');
    if (token === undefined) {
      if (state.isClosed) throw new StoreError('unauthorized', 'authentication required: send a token');
      return 'anybody';
    }
    this.indexTokens(state.tokens);
    const known = this.byId.get(idOf(token));
    if (known !== undefined && crypto.timingSafeEqual(known.digest, digest)) return known.rules;
    throw new StoreError('unauthorized', 'this cluster does not know the token, or has removed it');
  }

  private indexTokens(tokens: readonly AccessToken[]): void {
    if (tokens === this.tokens) return;
    this.byId = new Map(
      tokens.map(({ id, name, digest, rules }) => [id, { name, digest: Buffer.from(digest, 'hex'), rules }]),
    );
    this.tokens = tokens;
  }
}

const NO_DIGEST = Buffer.alloc(32);

interface KnownToken {
  readonly name: string;
  readonly digest: Buffer;
  readonly rules: AccessRules;
}

const ID_BYTES = 6;
const SECRET_BYTES = 32;

/** Generates a token, `qt_ID_SECRET`, of which only the digest is stored. */
export function newToken(
  bytes: (length: number) => Uint8Array,
): { readonly token: string } & Pick<AccessToken, 'id' | 'digest'> {
  const id = Buffer.from(bytes(ID_BYTES)).toString('hex');
  const token = `${TOKEN_PREFIX}${id}_${Buffer.from(bytes(SECRET_BYTES)).toString('base64url')}`;
  return { token, id, digest: digestOf(token).toString('hex') };
}

const idOf = (token: string): string => token.slice(TOKEN_PREFIX.length, token.indexOf('_', TOKEN_PREFIX.length));

/** `crypto.hash` needs Node 20.12. It takes 1 us with a Latin-1 string, and 3 us with a native buffer. */
const digestOf: (token: string) => Buffer =
  crypto.hash === undefined
    ? (token) => crypto.createHash('sha256').update(token).digest()
    : (token) => Buffer.from(crypto.hash('sha256', token, 'binary'), 'latin1');
