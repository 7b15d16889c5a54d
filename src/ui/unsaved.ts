/**
 * Input that is not stored in the cluster yet. It survives navigation and a reload, in this tab's session storage. The
 * browser asks for confirmation before the tab is closed.
 */
import { useLayoutEffect, useState } from 'preact/hooks';
import { hrefTo, type Route, route } from './route.ts';
import { signal, useSignal } from './signal.ts';

interface Kept {
  readonly value: unknown;
  readonly place: string;
}

/** The address of the key that a view shows, without other parameters. */
export function placeOf({ view, given }: Route): string {
  return hrefTo(view, { bucket: given.get('bucket') ?? undefined, key: given.get('key') ?? undefined });
}

const STORAGE_KEY = 'quorate-unsaved';
/** Browsers allow about 5 million. The largest inputs that exceed this limit do not survive a reload. */
const STORED_CHARACTERS_MAX = 4_000_000;

const all = restore();
/** For input that is currently shown, checks whether it has nothing to save. */
const checks = new Map<string, () => boolean>();
const revision = signal(0);
/** Counts the users of this tab, so that a late response for one leaves nothing to the next. */
let user = 0;

const isSpent = (name: string): boolean => checks.get(name)?.() === true;

function unsavedPlaces(): readonly string[] {
  return [...new Set([...all].filter(([name]) => !isSpent(name)).map(([, { place }]) => place))];
}

export function useUnsavedPlaces(): readonly string[] {
  useSignal(revision);
  return unsavedPlaces();
}

function restore(): Map<string, Kept> {
  const { inputs = [] } = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '{}') as {
    readonly inputs?: readonly (readonly [name: string, kept: Kept, isSpent: boolean])[];
  };
  const wanted = inputs.filter(([, { place }, isSpent]) => !isSpent || place === placeOf(route.value));
  return new Map(wanted.map(([name, kept]) => [name, kept]));
}

/** Runs by itself when the page is hidden or left. Call it for input that must also survive a crash of the tab. */
export function storeUnsaved(): void {
  const inputs = Array.from(all, ([name, kept]) => JSON.stringify([name, kept, isSpent(name)]));
  let characters = 0;
  const fitting = inputs
    .sort((a, b) => a.length - b.length)
    .filter(({ length }) => {
      characters += length;
      return characters <= STORED_CHARACTERS_MAX;
    });
  // If the storage is full, an older state must not return.
  sessionStorage.removeItem(STORAGE_KEY);
  try {
    if (fitting.length > 0) sessionStorage.setItem(STORAGE_KEY, `{"inputs":[${fitting.join()}]}`);
  } catch {}
}

addEventListener('pagehide', storeUnsaved);
document.addEventListener('visibilitychange', storeUnsaved);
addEventListener('beforeunload', (event) => {
  // The browser asks whether to leave. The event does not reveal whether that would close the tab.
  if (unsavedPlaces().length > 0) event.preventDefault();
});

export function forgetUnsaved(): void {
  user++;
  all.clear();
  storeUnsaved();
  revision.set(revision.value + 1);
}

/** Both functions may be called after later renders, and after the user has left the key. */
export interface Unsaved<T> {
  readonly get: () => T | undefined;
  readonly set: (next: T | undefined) => void;
}

/** A `part` of a key's input. It is kept until it is set to undefined, or the user leaves while it `hasNothingToSave`. */
export function useUnsaved<T>(
  { bucket, key }: { readonly bucket: string; readonly key: string },
  part: string,
  hasNothingToSave: (value: T) => boolean = () => false,
): Unsaved<T> {
  useSignal(revision);
  const [owner] = useState(user);
  const place = hrefTo('keys', { bucket, key });
  const name = `${part} ${place}`;
  const get = (): T | undefined => (owner === user ? (all.get(name)?.value as T | undefined) : undefined);
  const set = (next: T | undefined): void => {
    if (owner !== user) return;
    if (next !== undefined) all.set(name, { value: next, place });
    else if (all.delete(name)) storeUnsaved();
    revision.set(revision.value + 1);
  };
  useLayoutEffect(() => {
    checks.set(name, () => {
      const value = get();
      return value !== undefined && hasNothingToSave(value);
    });
  });
  useLayoutEffect(
    () => () => {
      if (isSpent(name)) set(undefined);
      checks.delete(name);
    },
    [name],
  );
  return { get, set };
}
