import type { VNode } from 'preact';
import { signsIn } from './format.ts';

export function Name({ text }: { readonly text: string }): VNode {
  return (
    <>
      {signsIn(text).map(({ text, shownAs }, i) =>
        shownAs === undefined ? (
          text
        ) : (
          <i key={i} class="sign">
            {shownAs}
          </i>
        ),
      )}
    </>
  );
}
