import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';

export interface DestructiveButtonProps {
  readonly type?: 'button' | 'submit';
  readonly class?: string;
  readonly disabled?: boolean;
  readonly 'aria-label'?: string;
  readonly onClick?: () => void;
  readonly children: ComponentChildren;
}

/** Longer than the pause between repeated clicks, and enough to notice the warning. */
const NOTICE_MS = 1000;

/**
 * A button that acts only if the user has aimed at it. One that has appeared or moved under the pointer was not the
 * target of the click, and says so instead. A mere delay would not do: it cannot know when the user has looked.
 */
export function DestructiveButton({ type = 'button', onClick, children, ...rest }: DestructiveButtonProps): VNode {
  const [refused, setRefused] = useState<MouseEvent | undefined>(undefined);
  const click = (event: MouseEvent): void => {
    // The second half of a double click: what the first one has caused was not seen yet.
    if (event.detail > 1) return event.preventDefault();
    const isByKeyboard = event.detail === 0;
    const isWarned = refused !== undefined && event.timeStamp - refused.timeStamp > NOTICE_MS;
    const isMeant = isByKeyboard || aimedAt === event.currentTarget || isWarned;
    setRefused(isMeant ? undefined : event);
    if (isMeant) onClick?.();
    else event.preventDefault();
  };
  return (
    <button
      {...rest}
      type={type}
      onClick={click}
      onPointerLeave={({ pointerType }) => pointerType === 'touch' || setRefused(undefined)}
      onBlur={() => setRefused(undefined)}
    >
      {children}
      {refused !== undefined && (
        <span class="moved" role="status" style={{ '--x': `${refused.clientX}px`, '--y': `${refused.clientY}px` }}>
          This button has moved under the pointer. Click again if you mean it.
        </span>
      )}
    </button>
  );
}

/** The button that the pointer is on, if it came there by its own movement. */
let aimedAt: Element | undefined;
let previous = { x: -1, y: -1 };

function followPointer({ target, clientX, clientY }: PointerEvent): void {
  const button = (target instanceof Element && target.closest('button')) || undefined;
  if (button !== aimedAt) {
    const wasThere = button?.contains(document.elementFromPoint(previous.x, previous.y));
    aimedAt = wasThere ? undefined : button;
  }
  previous = { x: clientX, y: clientY };
}

// A finger does not move before it taps.
for (const type of ['pointermove', 'pointerdown'] as const) addEventListener(type, followPointer, { capture: true });
