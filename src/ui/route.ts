/** Routing by the URL's fragment, such as `#/keys?bucket=carts&key=42`, so that links and the back button work. */
import { signal } from './signal.ts';

export interface Route {
  readonly view: string;
  readonly given: URLSearchParams;
}

export const route = signal(parse(location.hash));
addEventListener('hashchange', () => route.set(parse(location.hash)));

export function go(href: string): void {
  location.hash = href;
}

/** Changes the address without a new entry in the history. */
export function replaceRoute(href: string): void {
  route.set(parse(href));
  history.replaceState(history.state, '', href);
}

export function hrefTo(view: string, given: Readonly<Record<string, string | undefined>> = {}): string {
  const entries = Object.entries(given).filter((entry): entry is [string, string] => entry[1] !== undefined);
  const query = new URLSearchParams(entries).toString();
  return `#/${view}${query === '' ? '' : `?${query}`}`;
}

export function parse(hash: string): Route {
  const [view = '', query = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/s);
  return { view, given: new URLSearchParams(query) };
}

/** The URL of the current view on another node. */
export function pageAt({ host, http }: { readonly host: string; readonly http: number }): string {
  return `${location.protocol}//${host.includes(':') ? `[${host}]` : host}:${http}/ui/${location.hash}`;
}
