import type { VNode } from 'preact';
import type { ClusterView } from '../admin/api.ts';
import { pageAt } from './route.ts';
import { token } from './token.ts';

type Member = ClusterView['members'][number];

const QUESTION = 'quorate-token?';
/** The origins to which links of this page have led. Only they get the token. */
const opened = new Set<string>();

/**
 * With a token, the other node's UI opens in a new tab, which can request the token from this one by `postMessage`.
 * Browsers isolate the storage of different origins, and a token in the URL would remain in the history.
 */
export function NodeLink({ member }: { readonly member: Member }): VNode {
  const href = pageAt(member);
  const trust = () => opened.add(new URL(href).origin);
  const own = token.value === undefined ? {} : { target: '_blank', rel: 'opener' };
  return (
    <a href={href} title={`The page that ${member.id} serves`} onClick={trust} onAuxClick={trust} {...own}>
      {member.id}
    </a>
  );
}

addEventListener('message', ({ data, origin, source }: MessageEvent<unknown>) => {
  if (data === QUESTION && opened.has(origin) && token.value !== undefined)
    source?.postMessage({ token: token.value }, { targetOrigin: origin });
});

/** The time within which the opener must respond. */
const TIMEOUT_MS = 500;

/** Requests the token from the page that has opened this one. */
export function inheritToken(): Promise<void> {
  const { opener } = window;
  if (opener === null || token.value !== undefined) return Promise.resolve();
  return new Promise((resolve) => {
    setTimeout(resolve, TIMEOUT_MS);
    addEventListener('message', ({ data, source }: MessageEvent<{ readonly token?: unknown }>) => {
      if (source !== opener || typeof data?.token !== 'string') return;
      token.give(data.token);
      resolve();
    });
    opener.postMessage(QUESTION, '*');
  });
}
