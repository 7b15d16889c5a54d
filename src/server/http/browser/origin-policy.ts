import { isIP } from 'node:net';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { RequestContext } from '../request/request-context.ts';
import type { RequestHeaders } from '../request/request-headers.ts';

/**
 * Advice for a rejected request. By default, nginx replaces `Host` by the name in `proxy_pass`. To list that name under
 * `hosts` would be the wrong remedy, because the requests of every web page would then pass.
 */
const HOST_CHANGED = 'a proxy has changed its `Host`: `proxy_set_header Host $http_host;` in nginx passes it on';

/** RFC 6761, 6.3. */
const LOCALHOST = /(?:^|\.)localhost\.?$/;

export interface OriginOptions {
  readonly origins?: readonly string[] | undefined;
  /** Hostnames of the node. Addresses and `localhost` are always allowed. */
  readonly hosts?: readonly string[] | undefined;
  /** Restricts programs, too, to these hostnames. */
  readonly strictHosts?: boolean | undefined;
  /** Only loopback protects the node while its cluster is unsecured. It then acts as with `strictHosts`. */
  readonly reliesOnLoopback?: boolean | undefined;
}

/**
 * Protects the node against web pages that no setting lists (CSRF and DNS rebinding).
 *
 * Browsers name a page's origin in `Origin`, but not with a GET to the page's own origin. So a page can have its name
 * pointed at a node (DNS rebinding), and read everything. It cannot hide that name, which its browser sends as `Host`,
 * unless a proxy replaces it.
 *
 * `Sec-Fetch-Site` passes through proxies, and no page can set it. Browsers send it only where no name can be pointed
 * elsewhere: over HTTPS, whose certificate proves the name, and to `localhost` and addresses of loopback. So the name
 * needs no other proof there, and `same-origin` is the node's page.
 */
export class OriginPolicy {
  readonly origins: ReadonlySet<string>;
  private readonly hosts: ReadonlySet<string>;
  private readonly isStrict: boolean;
  private readonly reliesOnLoopback: boolean;

  constructor({ origins, hosts = [], strictHosts = false, reliesOnLoopback = false }: OriginOptions) {
    this.origins = new Set(origins);
    this.hosts = new Set(hosts.map((host) => host.toLowerCase()));
    this.isStrict = strictHosts;
    this.reliesOnLoopback = reliesOnLoopback;
  }

  /**
   * Returns the page's origin if CORS headers must allow it to read the response. `isSecured`: a DNS-rebinding page has
   * no token, so only other origins must be rejected. Errors: `forbidden-host`, `forbidden-origin`.
   */
  check({ area, headers }: Pick<RequestContext, 'area' | 'headers'>, isSecured: boolean): string | undefined {
    const { origin } = headers;
    const isListed = origin !== undefined && this.origins.has(origin);
    const rejection = this.rejection(headers, isListed, isSecured);
    // The web UI itself is not secret. It can explain the problem, instead of a blank page.
    if (rejection !== undefined && area !== 'ui') throw rejection;
    return isListed ? origin : undefined;
  }

  private rejection(headers: RequestHeaders, isListed: boolean, isSecured: boolean): StoreError | undefined {
    const { host = '', origin, fetchSite } = headers;
    // Some browsers let a page choose its `User-Agent`, so any client may be one.
    const mayBeRebound =
      !isSecured && (this.reliesOnLoopback || (!isListed && fetchSite === undefined && isBrowser(headers)));
    if ((this.isStrict || mayBeRebound) && !this.isOwn(host))
      return new StoreError(
        'forbidden-host',
        `${JSON.stringify(host)} is neither an address nor a name of this node: the setting \`hosts\` lists others. If the client has asked for another name, ${HOST_CHANGED}`,
        { field: 'Host' },
      );
    if (origin === undefined || isListed || fetchSite === 'same-origin') return undefined;
    const isOfNode = origin === `http://${host}` || origin === `https://${host}`;
    if (isOfNode && (isSecured || this.isOwn(host))) return undefined;
    return new StoreError(
      'forbidden-origin',
      `web pages may call only from the origins that the setting \`origins\` lists. If this is the node's own page, ${HOST_CHANGED}`,
      { field: 'Origin' },
    );
  }

  /** An address is the node's own: the client has connected to it. HTTP/1.0 requests may lack a host. */
  private isOwn(host: string): boolean {
    const name = host.replace(/:\d*$/, '').toLowerCase();
    const isAddress = isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0;
    return name === '' || isAddress || LOCALHOST.test(name) || this.hosts.has(name);
  }
}

/**
 * Detects browsers, all of which name their engine, Gecko or one like it. PowerShell is a `Mozilla` too, and programs
 * on Apple's systems send a language. Not `Sec-Fetch-*`: browsers omit it without TLS, and Node's `fetch` sends one of
 * them.
 */
function isBrowser({ userAgent, acceptLanguage = '*' }: RequestHeaders): boolean {
  return userAgent === undefined ? acceptLanguage !== '*' : /^Mozilla\/.*(?:Gecko|Trident)/.test(userAgent);
}
