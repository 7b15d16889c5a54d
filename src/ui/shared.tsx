import type { ComponentChildren, VNode } from 'preact';
import { Unreachable, wordsOf } from './api.ts';
import { withPlainEnds } from './text-diff.ts';

export interface SectionProps {
  readonly title: string;
  readonly note?: ComponentChildren;
  readonly class?: string;
  readonly children: ComponentChildren;
}

export function Section({ title, note, class: name = '', children }: SectionProps): VNode {
  return (
    <section class={name} aria-label={title}>
      <h2>
        {title}
        {note !== undefined && <small>{note}</small>}
      </h2>
      {children}
    </section>
  );
}

/** A message of the node, in which backticks mark commands. */
export function Prose({ text }: { readonly text: string }): VNode {
  const parts = text.split('`');
  return <>{parts.map((part, i) => (i % 2 === 1 ? <code key={part}>{part}</code> : part))}</>;
}

/** Why a section is empty. Renders nothing while the node is unreachable, which is reported once for the whole page. */
export function Missing({ error }: { readonly error: unknown }): VNode | null {
  if (error === undefined || error instanceof Unreachable) return null;
  return <p class="soft">{wordsOf(error)}</p>;
}

export function Outcome({ error }: { readonly error: unknown }): VNode | null {
  if (error === undefined) return null;
  return (
    <p class="alarm" role="alert">
      {wordsOf(error)}
    </p>
  );
}

export function Bar({ share, children }: { readonly share: number; readonly children: ComponentChildren }): VNode {
  const width = `${Math.min(100, Math.max(0, share * 100))}%`;
  return (
    <span class="bar">
      <i class={share > 0.9 ? 'much' : ''} style={{ width }} />
      <span>{children}</span>
    </span>
  );
}

interface FormProps extends Pick<SectionProps, 'class' | 'children'> {
  readonly onSubmit: () => void;
}

/** A form that the page handles itself, so that submitting it loads no other page. */
export function Form({ onSubmit, ...props }: FormProps): VNode {
  const submit = (event: Event): void => {
    event.preventDefault();
    onSubmit();
  };
  return <form {...props} onSubmit={submit} />;
}

export interface SelectProps {
  readonly label: string;
  readonly value: string;
  /** Values, each with a label if it differs. */
  readonly options: readonly (string | readonly [value: string, words: string])[];
  readonly onChoose: (value: string) => void;
}

export function Select({ label, value, options, onChoose }: SelectProps): VNode {
  return (
    <label>
      {label}
      <select value={value} onChange={(event) => onChoose(event.currentTarget.value)}>
        {options.map((option) => {
          const [given, words] = typeof option === 'string' ? [option, option] : option;
          return (
            <option key={given} value={given}>
              {words}
            </option>
          );
        })}
      </select>
    </label>
  );
}

export interface TextProps {
  readonly label: string;
  readonly value: string;
  readonly placeholder?: string;
  readonly onInput: (value: string) => void;
}

/** An input for names of buckets and keys, without the browser's spell checking and correction. */
export function Text({ label, value, placeholder = '', onInput }: TextProps): VNode {
  return (
    <label>
      {label}
      <input
        value={value}
        placeholder={placeholder}
        spellcheck={false}
        autocomplete="off"
        autocapitalize="off"
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </label>
  );
}

export interface LinesProps extends Pick<TextProps, 'label' | 'value' | 'onInput'> {
  readonly isLabelUnseen?: boolean;
}

/**
 * A text input that may have several lines. Enter submits the form as long as there is one line; with Shift it starts
 * another.
 */
export function Lines({ label, isLabelUnseen = false, value, onInput }: LinesProps): VNode {
  const shown = withPlainEnds(value);
  const lines = shown.split('\n').length;
  return (
    <label class="lines">
      <span class={isLabelUnseen ? 'unseen' : ''}>{label}</span>
      <textarea
        class="mono"
        rows={Math.min(12, lines)}
        spellcheck={false}
        value={shown}
        onInput={(event) => onInput(event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key !== 'Enter' || event.shiftKey || event.isComposing || lines > 1) return;
          event.preventDefault();
          event.currentTarget.form?.requestSubmit();
        }}
      />
    </label>
  );
}

/**
 * Used as the `ref` of an element that replaces the focused one, so that keyboard users can continue there. It may also
 * appear while the user types elsewhere, and must not catch those keys.
 */
export function takeFocus(element: HTMLElement | null): void {
  if (!document.activeElement?.matches('input, textarea, select')) element?.focus({ preventScroll: true });
}
