import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { request, sentence } from './api.ts';
import { Form, Outcome, takeFocus } from './shared.tsx';
import { token } from './token.ts';
import { useUnsavedPlaces } from './unsaved.ts';
import { useAction } from './use-poll.ts';

export function TokenForm({ reason }: { readonly reason: string }): VNode {
  const [text, setText] = useState('');
  const field = useRef<HTMLInputElement | null>(null);
  const { isBusy, error, run } = useAction();
  const hasInput = useUnsavedPlaces().length > 0 && token.value !== undefined;
  const given = text.trim().replace(/^Bearer\s+/i, '');
  const enter = async (): Promise<void> => {
    try {
      // The form remains until the node has accepted the token.
      await request('/v1/version', { headers: { Authorization: `Bearer ${given}` } });
      token.give(given);
    } catch (error) {
      field.current?.select();
      throw error;
    }
  };
  return (
    <Form
      class="narrow"
      onSubmit={() => {
        if (given !== '') run(enter);
      }}
    >
      <h1>This cluster requires a token</h1>
      {error === undefined && <p>{sentence(reason)}</p>}
      <Outcome error={error} />
      <label>
        Token
        <input
          type="password"
          ref={(element) => {
            if (field.current === null) takeFocus(element);
            field.current = element;
          }}
          // Browsers isolate the storage of different nodes' pages, but can offer to save the token for each.
          autocomplete="current-password"
          spellcheck={false}
          placeholder="qt_…"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
      {given !== '' && !given.startsWith('qt_') && <p class="soft">Tokens of this cluster begin with qt_.</p>}
      {hasInput && <p class="trouble">Another token discards the changes that are not saved yet.</p>}
      <button type="submit" class="main" disabled={isBusy}>
        Go on
      </button>
      <p class="soft">
        <code>quorate token add NAME --admin --write '*'</code> prints one that may see and change everything. This tab
        keeps it until it is closed, and sends it to the nodes of this cluster alone. Links on the page of another node
        take it along.
      </p>
    </Form>
  );
}
