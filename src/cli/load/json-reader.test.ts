import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LineSplitter } from '../../core/text/line-splitter.ts';
import { FileDecoder } from './file-decoder.ts';
import { JsonReader } from './json-reader.ts';

/** The documents of the file, each with its name. */
async function documentsOf(file: Buffer, cuts: readonly number[] = []): Promise<readonly string[]> {
  const found: string[] = [];
  const lines = new LineSplitter(1000, (line) => {
    const text = line?.toString() ?? 'too long';
    if (text.trim() !== '') found.push(`${json?.name}: ${JSON.stringify(JSON.parse(text))}`);
  });
  let json: JsonReader | undefined;
  const saved = new FileDecoder((beginning) => {
    json = new JsonReader(lines, beginning);
    return json;
  });
  const places = [0, ...cuts.map((cut) => cut % (file.length + 1)).sort((a, b) => a - b), file.length];
  for (const [i, end] of places.slice(1).entries()) await saved.push(Buffer.from(file.subarray(places[i], end)));
  await saved.end();
  return found;
}

const DOCUMENTS = [{ key: 'ä,[{"\\', value: '\r\n' }, { key: 'b', json: [{ a: [] }, ' , ', {}] }, { key: 'c' }];
const line = DOCUMENTS.map((one) => JSON.stringify(one));
const flattener = DOCUMENTS.map((one) => JSON.stringify(one, undefined, 2));
const named = (name: string) => line.map((text, i) => `${name} ${i + 1}: ${text}`);

const FILES: readonly (readonly [string, string, readonly string[]])[] = [
  ['lines', line.join('\n'), named('line')],
  ['lines that end as on Windows', `${line.join('\r\n')}\r\n`, named('line')],
  ['lines that end as on an old Mac', `${line.join('\r')}\r`, named('line')],
  ['an array on one line', JSON.stringify(DOCUMENTS), named('item')],
  ['an array on many lines', `\n ${JSON.stringify(DOCUMENTS, undefined, '\t')}\n`, named('item')],
  [
    'an array on many lines, as on Windows',
    JSON.stringify(DOCUMENTS, undefined, 2).replaceAll('\n', '\r\n'),
    named('item'),
  ],
  ['objects on many lines', `${flattener.join('\n')}\n`, named('item')],
  ...[
    `{"rows":[\n${line.join(',\n')}\n]}\n`,
    `{"rows":[${line.join(',\r\n')}]}`,
    `{"rows":[${line.join('\n,')}]}`,
    `{"total":3,\n"rows":[\n${line.join(',\n')}]}`,
  ].map((text) => ['rows on lines within one object', text, [`item 1: ${JSON.stringify(JSON.parse(text))}`]] as const),
  ['an empty array', '[ ]\n', []],
  ['nothing', '', []],
];

const ENCODINGS: readonly (readonly [string, (text: string) => Buffer])[] = [
  ['UTF-8', (text) => Buffer.from(text)],
  ['UTF-8 with a mark', (text) => Buffer.from(`\ufeff${text}`)],
  ['UTF-16', (text) => Buffer.from(text, 'utf16le')],
  ['UTF-16 with a mark', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['big-endian UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
];

describe.each(ENCODINGS)('a file in %s', (_encoding, encode) => {
  it.each(FILES)('may hold %s, however it arrives', async (_form, text, expected) => {
    const file = encode(text);
    expect(await documentsOf(file)).toEqual(expected);
    await fc.assert(
      fc.asyncProperty(fc.array(fc.nat(), { maxLength: 6 }), async (cuts) => {
        expect(await documentsOf(file, cuts)).toEqual(expected);
      }),
    );
  });
});

it('an array without an end is an error', async () => {
  await expect(documentsOf(Buffer.from('[{"key":"a"},'))).rejects.toThrow(
    'it ends within an array: the rest is missing',
  );
});

it('what only begins as UTF-16 is an error', async () => {
  const file = Buffer.concat([Buffer.from('\ufeff{}\n', 'utf16le'), Buffer.from([0, 0xdc, 0, 0xdc])]);
  await expect(documentsOf(file)).rejects.toThrow('the file begins as utf-16le, but is not valid utf-16le further on');
});
