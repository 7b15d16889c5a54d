import './keys.css';
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { BucketsView } from '../../admin/api.ts';
import { getJson, type RequestOptions } from '../api.ts';
import { propertyWords } from '../format.ts';
import { Name } from '../name.tsx';
import { useOneStop } from '../one-stop.ts';
import { namedBuckets, rights } from '../rights.ts';
import { go, hrefTo, replaceRoute, route } from '../route.ts';
import { Form, Missing, Section, Text } from '../shared.tsx';
import { useSignal } from '../signal.ts';
import { type Polled, usePoll } from '../use-poll.ts';
import { KeyPanel } from './key-panel.tsx';

export function KeysPage(): VNode {
  const { given } = useSignal(route);
  const [bucket, key] = [given.get('bucket') ?? undefined, given.get('key') ?? undefined];
  const [changes, setChanges] = useState(0);
  const found = usePoll<BucketsView>('/v1/buckets', BUCKETS_EVERY_MS, changes);
  const { data } = found;
  const isEmpty = data?.complete === true && data.others.length === 0 && bucket === undefined;
  const level = bucket === undefined ? 'buckets' : key === undefined ? 'list' : 'one';
  return (
    <div class={`keys ${isEmpty ? 'buckets-only' : level}`}>
      <BucketList found={found} chosen={bucket} />
      {isEmpty && <Beginning />}
      {bucket !== undefined && <KeyList key={bucket} bucket={bucket} chosen={key} changes={changes} />}
      {bucket !== undefined && key !== undefined && (
        <KeyPanel key={`${bucket}/${key}`} address={{ bucket, key }} changed={() => setChanges(changes + 1)} />
      )}
    </div>
  );
}

const BUCKETS_EVERY_MS = 4000;

interface BucketListProps {
  readonly found: Polled<BucketsView>;
  readonly chosen: string | undefined;
}

function BucketList({ found: { data, error }, chosen }: BucketListProps): VNode {
  const stops = useOneStop<HTMLUListElement>();
  const own = useSignal(rights);
  const [name, setName] = useState('');
  const found = [
    ...(data?.buckets ?? []).map(({ bucket, properties }) => [bucket, propertyWords(properties)] as const),
    ...(data?.others ?? namedBuckets(own)).map((bucket) => [bucket, ''] as const),
  ];
  // A bucket exists as soon as it is used, so the selected one may not be listed yet.
  const isNew = chosen !== undefined && !found.some(([bucket]) => bucket === chosen);
  const listed = [...found, ...(isNew ? [[chosen, ''] as const] : [])].sort(([a], [b]) => (a < b ? -1 : 1));
  return (
    <section class="buckets" aria-label="Buckets">
      <h2>Buckets</h2>
      <ul class="links" ref={stops}>
        {listed.map(([bucket, properties]) => (
          <li key={bucket}>
            <a href={hrefTo('keys', { bucket })} aria-current={bucket === chosen ? 'true' : undefined}>
              <span>{bucket}</span>
              <small>{properties}</small>
            </a>
          </li>
        ))}
      </ul>
      {data?.complete === false && <p class="soft">There may be more.</p>}
      <Missing error={error} />
      <Form class="row" onSubmit={() => go(hrefTo('keys', { bucket: name.trim() }))}>
        <Text label="Another bucket" value={name} onInput={setName} />
        <button type="submit" disabled={name.trim() === ''}>
          Open
        </button>
      </Form>
    </section>
  );
}

interface Page {
  readonly keys: readonly string[];
  readonly cursor: string | null;
  readonly complete: boolean;
  readonly degraded?: boolean;
}

const PAGE_KEYS = 200;
const RESPONSE_KEYS = 1000;
const EVERY_MS = 3000;

export interface KeyListProps {
  readonly bucket: string;
  readonly chosen: string | undefined;
  /** Changes when keys may have been created or deleted. */
  readonly changes: number;
}

function KeyList({ bucket, chosen, changes }: KeyListProps): VNode {
  const prefix = useSignal(route).given.get('prefix') ?? '';
  const [wanted, setWanted] = useState(PAGE_KEYS);
  const [name, setName] = useState('');
  const stops = useOneStop<HTMLUListElement>();
  const asked = useSettled(prefix);
  const query = asked === '' ? '' : `&prefix=${encodeURIComponent(asked)}`;
  const path = `/v1/kv/${encodeURIComponent(bucket)}?limit=${wanted}${query}`;
  const { data, error } = usePoll<Page>(path, EVERY_MS, changes, keysIn);
  // The previous list is shown until the next one has been loaded.
  const latest = useRef<Page | undefined>(undefined);
  latest.current = data ?? latest.current;
  const page = latest.current;
  const link = (key: string | undefined, start = prefix): string =>
    hrefTo('keys', { bucket, prefix: start === '' ? undefined : start, key });
  // The list scrolls within its box, so further keys would be added out of sight.
  const firstAdded = useRef<number | undefined>(undefined);
  useEffect(() => {
    if (data === undefined || firstAdded.current === undefined) return;
    const [list, item] = [stops.current, stops.current?.children[firstAdded.current]];
    if (list && item) list.scrollTop += item.getBoundingClientRect().top - list.getBoundingClientRect().top;
    firstAdded.current = undefined;
  }, [data]);
  const showMore = (shown: number): void => {
    firstAdded.current = shown;
    setWanted(shown + PAGE_KEYS);
  };
  return (
    <section class="list" aria-label="Keys">
      <h2>
        <a class="back" href={hrefTo('keys')}>
          Buckets
        </a>
        <span>{bucket}</span>
      </h2>
      <Text label="Keys that begin with" value={prefix} onInput={(next) => replaceRoute(link(chosen, next))} />
      <Missing error={error} />
      {page !== undefined && (
        <>
          {page.keys.length === 0 && page.complete && <p class="soft">No keys.</p>}
          <ul class="links mono" ref={stops}>
            {page.keys.map((key) => (
              <li key={key}>
                <a href={link(key)} aria-current={key === chosen ? 'true' : undefined}>
                  <Name text={key} />
                </a>
              </li>
            ))}
          </ul>
          {!page.complete && <p class="trouble">Keys may be missing or outdated: too few owners answered.</p>}
          {page.complete && page.degraded && (
            <p class="trouble">Recent writes may be missing: too few owners answered.</p>
          )}
          {page.cursor !== null && (
            <button type="button" onClick={() => showMore(page.keys.length)}>
              Show more keys
            </button>
          )}
        </>
      )}
      <Form
        class="row"
        onSubmit={() => {
          go(link(name));
          setName('');
          // The editor of a new key takes the focus only from a field that the user has finished.
          if (document.activeElement instanceof HTMLElement) document.activeElement.blur();
        }}
      >
        <Text label="Open or create a key" value={name} onInput={setName} />
        <button type="submit" disabled={name === ''}>
          Open
        </button>
      </Form>
    </section>
  );
}

/** Debounces typing, so that there is one request per word and not per letter. */
function useSettled(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), 150);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

/** Loads `limit` keys, in several pages if necessary. A page may be empty without being the last one. */
async function keysIn(path: string, options: RequestOptions): Promise<Page> {
  const [start = '', limit = '', rest = ''] = path.split(/limit=(\d+)/);
  const keys: string[] = [];
  let [cursor, isComplete]: [string | null, boolean] = [null, true];
  let degraded = false;
  do {
    const more = cursor === null ? '' : `&cursor=${encodeURIComponent(cursor)}`;
    const next: Page = await getJson<Page>(
      `${start}limit=${Math.min(RESPONSE_KEYS, Number(limit) - keys.length)}${rest}${more}`,
      options,
    );
    keys.push(...next.keys);
    cursor = next.cursor;
    isComplete &&= next.complete;
    degraded ||= next.degraded === true;
  } while (cursor !== null && keys.length < Number(limit));
  return { keys, cursor, complete: isComplete, degraded };
}

function Beginning(): VNode {
  const url = new URL('../v1/kv/fruit/apple', document.baseURI);
  return (
    <Section title="Nothing is stored yet">
      <p>
        Keys live in buckets, and a bucket exists as soon as you use it.{' '}
        <a href={hrefTo('keys', { bucket: 'fruit', key: 'apple' })}>Create a first key here</a>, or from a shell:
      </p>
      <pre>{`curl -X PUT ${url} -d red\ncurl ${url}`}</pre>
    </Section>
  );
}
