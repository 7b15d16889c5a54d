/** Such keys have nothing that a proxy would normalise. */
const PLAIN_KEY = /^[\w.~-]+(?:\/[\w.~-]+)*$/;

/**
 * Repeats the key of a request's path, so that the node refuses the request if a proxy has changed it. Encoding the
 * slashes would not do: some proxies decode them before they merge them.
 */
export function keyHeader(key: string | undefined): Readonly<Record<string, string>> | undefined {
  return key === undefined || PLAIN_KEY.test(key) ? undefined : { 'quorate-key': encodeURIComponent(key) };
}
