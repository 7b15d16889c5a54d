/** The declarations of the built package, as the reference pages show them. */
import { posix } from 'node:path';
import { projectFile } from './project-files.ts';

/** Adds the declaration of this name, and of those that it mentions. `file` declares or imports it. */
export function declare(name: string, file: string, found: Map<string, string>): void {
  const lines = projectFile(file).text.split('\n');
  const at = lines.findIndex((line) =>
    new RegExp(`^(export )?(declare )?(interface|(abstract )?class|type|function|const) ${name}\\b`).test(line),
  );
  if (at < 0) {
    const source = lines.map((line) => new RegExp(`^import .*\\b${name}\\b.* from '(.+)\\.ts'`).exec(line)?.[1]);
    const from = source.find((one) => one !== undefined);
    if (from !== undefined) declare(name, posix.join(posix.dirname(file), `${from}.d.ts`), found);
    return;
  }
  if (found.has(name)) return;
  // A closing brace ends a class or an interface, but only one variant of a union.
  const lastLine = /^(export )?(declare )?(type|function|const) /.test(lines[at] ?? '') ? /^ ?[^\s*/].*;$/ : /^\}$/;
  const end = lines.findIndex((line, i) => i >= at && lastLine.test(line));
  const begin = lines[at - 1]?.endsWith('*/') ? lines.findLastIndex((line, i) => i < at && line.startsWith('/**')) : at;
  const text = readable(lines.slice(begin, end + 1).join('\n'));
  found.set(name, text);
  for (const [mentioned] of text.matchAll(/\b[A-Z]\w+/g)) declare(mentioned, file, found);
}

/** Without what programs do not call, and the helper types that only the compiler needs. */
function readable(declaration: string): string {
  return declaration
    .replace(/(?:^ +\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)?^ +(?:private |protected |constructor\((?!urls)).*\n/gm, '')
    .replace(' extends CrdtHandle', '')
    .replace(/Branded<(\w+), '\w+'>/, '$1')
    .replace(/^(?: {4})+/gm, (indentation) => ' '.repeat(indentation.length / 2))
    .replace(/^(?:export (?:declare )?|declare )/m, '');
}

/** A section for each class, with a heading for each method, and then all other declarations. */
export function sectionsOf(declarations: readonly string[]): readonly string[] {
  const classes = declarations.filter((text) => CLASS.test(text));
  const others = declarations.filter((text) => !CLASS.test(text));
  return [...classes.flatMap(classSection), '## Other declarations', block(others.join('\n\n'))];
}

const CLASS = /^(?:abstract )?class (\w+)/m;
/** A method with its comment. Its parameters may span lines, the last of which is not indented further. */
const METHOD = /(?:^ {2}\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)?^ {2}(?!constructor)(\w+)[<(](?:.*\{\n(?: {4}.*\n)+)*.*;\n/gm;

function classSection(declaration: string): readonly string[] {
  const owner = CLASS.exec(declaration)?.[1];
  const methods = Array.from(declaration.matchAll(METHOD), ([text, name]) => [
    `### ${owner}.${name}`,
    block(text.replace(/^ {2}/gm, '').trimEnd()),
  ]);
  return [`## ${owner}`, block(declaration.replace(METHOD, '').replace(/\{\n\}$/, '{}')), ...methods.flat()];
}

const block = (code: string): string => `\`\`\`ts\n${code}\n\`\`\``;
