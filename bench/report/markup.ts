/** Text that is already markup: made by {@link html} alone, so that nothing from outside gets into a page unescaped. */
export interface Markup {
  readonly markup: string;
}

/** Strings are escaped, numbers rounded to two decimals, undefined is nothing. */
export type Part = Markup | string | number | undefined | readonly Part[];

/** Attributes are to be quoted in the template. */
export function html(literals: TemplateStringsArray, ...parts: readonly Part[]): Markup {
  return { markup: literals.map((literal, i) => `${literal}${rendered(parts[i])}`).join('') };
}

function rendered(part: Part): string {
  if (part === undefined) return '';
  if (typeof part === 'string') return part.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
  if (typeof part === 'number') return String(Math.round(part * 100) / 100);
  return 'markup' in part ? part.markup : part.map(rendered).join('');
}
