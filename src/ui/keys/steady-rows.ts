import { useState } from 'preact/hooks';

export interface SteadyRows<T> {
  readonly rows: readonly { readonly name: string; readonly content: T; readonly isRemoved: boolean }[];
  /** For the element that contains the rows. */
  readonly handlers: { readonly onPointerEnter: () => void; readonly onPointerLeave: () => void };
}

/** While the pointer is over a list, its rows keep their places: removed ones leave a gap, and new ones come last. */
export function useSteadyRows<T>(entries: readonly (readonly [name: string, content: T])[]): SteadyRows<T> {
  const [held, hold] = useState<typeof entries>([]);
  const present = new Map(entries);
  return {
    rows: Array.from(new Map([...held, ...entries]), ([name, content]) => ({
      name,
      content,
      isRemoved: !present.has(name),
    })),
    handlers: { onPointerEnter: () => hold(entries), onPointerLeave: () => hold([]) },
  };
}
