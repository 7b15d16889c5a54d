/** The user's token. It is kept in this tab's session storage, and is gone when the tab is closed. */
import { signal } from './signal.ts';
import { forgetUnsaved } from './unsaved.ts';

const STORAGE_KEY = 'quorate-token';

/** Why the node requires a token, or another one. Undefined while it requires none. */
export const tokenPrompt = signal<string | undefined>(undefined);

export const token = {
  get value(): string | undefined {
    return sessionStorage.getItem(STORAGE_KEY) ?? undefined;
  },
  /** Another token may be that of another user, who must not see the input of the previous one. */
  give(text: string): void {
    if (token.value !== undefined && token.value !== text) forgetUnsaved();
    sessionStorage.setItem(STORAGE_KEY, text);
    tokenPrompt.set(undefined);
  },
  forget(): void {
    sessionStorage.removeItem(STORAGE_KEY);
    forgetUnsaved();
    tokenPrompt.set('You have signed out.');
  },
};
