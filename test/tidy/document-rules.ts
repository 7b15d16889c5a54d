import { posix } from 'node:path';
import { formatSetting, type NumberSetting } from '../../src/platform/config/settings.ts';
import type { Finding, SourceFile } from './project-files.ts';

/**
 * Those of `names` that no inline code of the page says: `` `name` ``, also followed by a value (`name=1`,
 * `Name: value`).
 */
export function undocumented(page: SourceFile, kind: string, names: readonly string[]): Finding[] {
  const spans = [...page.text.matchAll(/`([^`\n]+)`/g)].map(([, span]) => span ?? '');
  return names
    .filter(
      (name) =>
        !spans.some((span) => span === name || (span.startsWith(name) && /^[=: ]/.test(span.slice(name.length)))),
    )
    .map((name) => `${page.path}: ${kind} \`${name}\` is not described`);
}

/** Header names that the HTTP edge spells out in strings: `Quorate-...` and the others of the contract. */
export function headersIn(text: string): readonly string[] {
  const names = [
    ...text.matchAll(/['"`](Quorate-[A-Za-z-]*[A-Za-z]|Causal-Context|Idempotency-Key|Server-Timing)(?![\w-])/g),
  ];
  return names.map(([, name]) => name ?? '');
}

/** Settings whose table row (path, default, meaning) is missing or names another default. */
export function wrongDefaults(
  page: SourceFile,
  section: string,
  settings: Readonly<Record<string, NumberSetting>>,
): Finding[] {
  return Object.entries(settings)
    .map(
      ([key, { unit, defaultValue: fallback }]) => `| \`${section}.${key}\` | \`${formatSetting(unit, fallback)}\` | `,
    )
    .filter((row) => !page.text.includes(`\n${row}`))
    .map((row) => `${page.path}: no row that begins with ${row}`);
}

/**
 * Links of documents to files, or to headings of documents, that are not there. `exists` is told paths from the root
 * folder.
 */
export function brokenLinks(documents: readonly SourceFile[], exists: (path: string) => boolean): Finding[] {
  const anchors = new Map(documents.map(({ path, text }) => [path, anchorsOf(text)]));
  return documents.flatMap(({ path, text }) =>
    [...text.matchAll(/\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]*))?\)/g)]
      .filter(([, target = '', anchor]) => {
        const page = target === '' ? path : posix.join(posix.dirname(path), target);
        return !exists(page) || (anchor !== undefined && anchors.get(page)?.has(anchor) === false);
      })
      .map(([link]) => `${path}: links to ${link.slice(2, -1)}, which is not there`),
  );
}

/** Names that GitHub gives to the headings of a page, and earlier ones that the page keeps: `<a id="name">`. */
function anchorsOf(text: string): ReadonlySet<string> {
  const headings = text.replace(/^```[\s\S]*?^```$/gm, '').matchAll(/^#+ (.+)$/gm);
  const names = Array.from(headings, ([, heading = '']) => anchorOf(heading));
  return new Set([...names, ...Array.from(text.matchAll(/<a id="([\w-]+)">/g), ([, name = '']) => name)]);
}

const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\w\- ]/g, '')
    .replaceAll(' ', '-');

/** The text of each page or section to which the numbered list of the index links. Empty if it is not there. */
export function startingPath(index: SourceFile, pageAt: (path: string) => SourceFile): readonly string[] {
  const steps = index.text.match(/^\d+\. .*$/gm)?.join('\n') ?? '';
  return Array.from(steps.matchAll(/\]\(([^)#]+)(?:#([^)]+))?\)/g), ([, target = '', anchor]) => {
    const { text } = pageAt(posix.join(posix.dirname(index.path), target));
    if (anchor === undefined) return text;
    return text.split(/^## /m).find((section) => anchorOf(section.slice(0, section.indexOf('\n'))) === anchor) ?? '';
  });
}

const HISTORY_PAGES = ['CHANGELOG.md', 'docs/upgrade.md', 'docs/inside/results.md'];
const GENERATED = /<!-- ([\w-]+):begin -->[\s\S]*?<!-- \1:end -->/g;
/** Three numbers that are not part of an IP address. */
const VERSION = /(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)/g;

/**
 * Finds pages that name a release before the changelog's newest: one that it lists, or an earlier minor release. Results
 * and generated sections are exempt, because a measurement must say which release it is of.
 */
export function earlierReleaseFindings(pages: readonly SourceFile[], changelog: SourceFile): Finding[] {
  const [newest = '', ...listed] = Array.from(changelog.text.matchAll(/^## (\d\S+)/gm), ([, release]) => release);
  const [major, minor] = newest.split('.');
  const earlier = [...listed, ...Array.from({ length: Number(minor) }, (_, before) => `${major}.${before}.0`)];
  return pages
    .filter(({ path }) => !HISTORY_PAGES.includes(path))
    .flatMap(({ path, text }) =>
      (text.replace(GENERATED, '').match(VERSION) ?? [])
        .filter((version) => earlier.includes(version))
        .map((version) => `${path}: names the earlier release ${version}, which belongs in docs/upgrade.md`),
    );
}

const RULE_NAME = /[a-z]+(?:-[a-z]+)+/g;
const CITATION = new RegExp(String.raw`\b[Rr]ules?(?:(?:: '|,?[\s*/]+(?:and )?)${RULE_NAME.source})+`, 'g');

/** Rules that comments and mutations cite by name. */
export function citedRules(files: readonly SourceFile[]): readonly string[] {
  const names = files.flatMap(({ text }) => text.match(CITATION) ?? []).flatMap((list) => list.match(RULE_NAME) ?? []);
  return [...new Set(names)].sort();
}

/** Rules that the page has a row for: `` | `one-merge` | ... ``. */
export function describedRules({ text }: SourceFile): readonly string[] {
  return [...text.matchAll(/^\| `([\w-]+)` \|/gm)].map(([, name]) => name ?? '').sort();
}

/**
 * Places in the code that pages name, `` `src/a.ts` `` or `` `src/a.ts#name` ``, and that are not there. `textOf` a
 * missing file is empty.
 */
export function lostPlaces(pages: readonly SourceFile[], textOf: (path: string) => string): Finding[] {
  return pages.flatMap(({ path, text }) =>
    [...text.matchAll(/`((?:src|test|bench)\/[\w./-]+\.ts)(?:#(\w+))?`/g)]
      .filter(([, file = '', name = '']) => !new RegExp(`\\b${name}\\b`).test(textOf(file)))
      .map(([place]) => `${path}: names ${place}, which is not there`),
  );
}

/** What a page asks its reader to do: files to save and commands to paste, with the output that it promises. */
export interface DocumentSteps {
  /** Code blocks whose first line is a comment with a file's name: `// cart.mjs`. */
  readonly files: readonly { readonly name: string; readonly text: string }[];
  readonly commands: readonly Command[];
}

/** An `sh` block. */
export interface Command {
  readonly code: string;
  /** The `text` block that follows it, if there is one. */
  readonly output?: string;
}

const BLOCK = /^```(\w+)\n([\s\S]*?)^```$/gm;
const FILE_NAME = /^(?:\/\/|#) ([\w.-]+\.\w+)\n/;

export function stepsOf(page: string): DocumentSteps {
  const files: { name: string; text: string }[] = [];
  const commands: Command[] = [];
  for (const [, language = '', text = ''] of page.matchAll(BLOCK)) {
    const name = FILE_NAME.exec(text)?.[1];
    const last = commands.at(-1);
    if (language === 'sh') commands.push({ code: text });
    else if (language === 'text' && last !== undefined) commands.splice(-1, 1, { ...last, output: text });
    else if (name !== undefined) files.push({ name, text });
  }
  return { files, commands };
}

/** Whether that is what the page shows, where `...` stands for anything. The prompt's own line ends do not count. */
export function isPromised(promised: string, output: string): boolean {
  const parts = promised
    .trim()
    .split('...')
    .map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'));
  return new RegExp(`^${parts.join('[\\s\\S]*')}$`).test(output.trim());
}

const LOCAL_PATH = /(?<![\w./-])\/(?:work|root|tmp|home|Users)\/[\w.-]+/g;
const PRIVATE_REGISTRY = /\b(?!registry\.npmjs\.org)(?:registry|npm|packages?|artifactory|nexus)(?:\.[a-z0-9-]+){2,}/gi;

/** Paths and package registries that exist only on one developer's machine. */
export function machineFindings(files: readonly SourceFile[]): Finding[] {
  return files.flatMap(({ path, text }) =>
    [...text.matchAll(LOCAL_PATH), ...text.matchAll(PRIVATE_REGISTRY)].map(([found]) => `${path}: names ${found}`),
  );
}
