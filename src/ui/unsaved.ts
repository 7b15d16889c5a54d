/** Unsaved input survives navigation and a reload. The browser asks for confirmation before the tab is closed. */
import { useEffect, useState } from 'preact/hooks';
import { hrefTo, type Route, route } from './route.ts';
import { signal } from './signal.ts';

interface Kept {
  readonly value: unknown;
  readonly place: string;
}

/** The address of the key that a view shows, without other parameters. */
export function placeOf({ view, given }: Route): string {
  return hrefTo(view, { bucket: given.get('bucket') ?? undefined, key: given.get('key') ?? undefined });
}

const STORAGE_KEY = 'quorate-unsaved';
const all = new Map<string, Kept>(JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '[]'));
/** For input that is currently shown, checks whether the user has not changed anything yet. */
const checks = new Map<string, (value: unknown) => boolean>();

export const unsavedAt = signal(placesOfText());

function placesOfText(): readonly string[] {
  const typed = [...all].filter(([name, { value }]) => checks.get(name)?.(value) !== true);
  return [...new Set(typed.map(([, { place }]) => place))];
}

function notifyUnsaved(): void {
  const places = placesOfText();
  if (places.join() !== unsavedAt.value.join()) unsavedAt.set(places);
}

/** The session storage may be full. */
function store(): void {
  try {
    if (all.size === 0) sessionStorage.removeItem(STORAGE_KEY);
    else sessionStorage.setItem(STORAGE_KEY, JSON.stringify([...all]));
  } catch {}
}

addEventListener('pagehide', store);
document.addEventListener('visibilitychange', store);
addEventListener('beforeunload', (event) => {
  // The browser asks whether to leave. The event does not reveal whether that would close the tab.
  if (unsavedAt.value.length > 0) event.preventDefault();
});

export function forgetUnsaved(): void {
  all.clear();
  notifyUnsaved();
  store();
}

/**
 * State kept under a name until it is set to undefined, or until the user leaves while it `isUntouched`.
 * The third element reads the latest state, for work that ends after later renders.
 */
export function useUnsaved<T>(
  name: string,
  isUntouched: (value: T) => boolean = () => false,
): readonly [T | undefined, (next: T | undefined) => void, () => T | undefined] {
  const [, show] = useState<unknown>(undefined);
  const set = (next: T | undefined): void => {
    if (next === undefined) all.delete(name);
    else all.set(name, { value: next, place: placeOf(route.value) });
    notifyUnsaved();
  };
  useEffect(() => {
    const check = (value: unknown): boolean => isUntouched(value as T);
    checks.set(name, check);
    notifyUnsaved();
    return () => {
      const kept = all.get(name);
      if (kept !== undefined && check(kept.value)) set(undefined);
      checks.delete(name);
    };
  }, [name]);
  const keep = (next: T | undefined): void => {
    set(next);
    show({});
  };
  const latest = (): T | undefined => all.get(name)?.value as T | undefined;
  return [latest(), keep, latest];
}
