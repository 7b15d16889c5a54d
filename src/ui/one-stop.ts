import { useEffect, useRef } from 'preact/hooks';

const STOPS = 'a[href], button:not(:disabled), summary';

/** A roving tab index: the element is one Tab stop, and arrows, Home and End move between its links and buttons. */
export function useOneStop<E extends HTMLElement>(columns = 1): { readonly current: E | null } {
  const box = useRef<E>(null);
  const stopsIn = (): readonly HTMLElement[] =>
    Array.from(box.current?.querySelectorAll<HTMLElement>(STOPS) ?? []).filter((stop) => stop.checkVisibility());
  const stopAt = (stops: readonly HTMLElement[], one: HTMLElement | undefined): void => {
    for (const stop of stops) stop.tabIndex = stop === one ? 0 : -1;
  };
  // After each render, because links are added and removed, and the element itself may be rendered late.
  useEffect(() => {
    const element = box.current;
    const stops = stopsIn();
    const isChosen = (stop: HTMLElement): boolean => stop.matches('[aria-current="true"], [aria-pressed="true"]');
    stopAt(stops, stops.find((stop) => stop === document.activeElement) ?? stops.find(isChosen) ?? stops[0]);
    const press = (event: KeyboardEvent): void => {
      // Some may have been added since.
      const rendered = stopsIn();
      const next = nextStop(event, rendered, columns);
      if (next === undefined) return;
      event.preventDefault();
      stopAt(rendered, next);
      next.focus();
    };
    element?.addEventListener('keydown', press);
    return () => element?.removeEventListener('keydown', press);
  });
  return box;
}

/** The item to which a key moves the focus. Undefined for other keys. */
function nextStop(event: KeyboardEvent, stops: readonly HTMLElement[], columns: number): HTMLElement | undefined {
  const at = stops.indexOf(event.target as HTMLElement);
  if (at < 0 || event.altKey || event.ctrlKey || event.metaKey) return undefined;
  const positions: Readonly<Record<string, number>> = {
    ArrowDown: at + columns,
    ArrowUp: at - columns,
    ArrowRight: at + 1,
    ArrowLeft: at - 1,
    Home: 0,
    End: stops.length - 1,
  };
  return stops[positions[event.key] ?? -1];
}
