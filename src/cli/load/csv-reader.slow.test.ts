import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CsvReader, type TableRow } from './csv-reader.ts';
import { FileDecoder } from './file-decoder.ts';

async function rowsOf(file: Buffer, cuts: readonly number[] = [], encoding?: string): Promise<readonly TableRow[]> {
  const { rows, errors } = await read(file, cuts, encoding);
  expect(errors).toEqual([]);
  return rows;
}

async function read(file: Buffer, cuts: readonly number[] = [], encoding?: string) {
  const rows: TableRow[] = [];
  const errors: string[] = [];
  const reader = {
    take: (row: TableRow) => void rows.push(row),
    failed: (line: number, { message }: Error) => void errors.push(`${line}: ${message}`),
  };
  const saved = new FileDecoder(() => new CsvReader(reader), encoding);
  const places = [0, ...cuts.map((cut) => cut % (file.length + 1)).sort((a, b) => a - b), file.length];
  for (const [i, end] of places.slice(1).entries()) await saved.push(Buffer.from(file.subarray(places[i], end)));
  await saved.end();
  return { rows, errors };
}

const CELLS = [
  ['id', 'name'],
  ['007', 'Müller, "Söhne"; & Co'],
  ['8', 'two\nlines'],
  ['9', ''],
];
const ROWS = [1, 2, 3, 5].map((line, i) => ({ cells: CELLS[i], line }));

function table(separator: string, end = '\n'): string {
  const quoted = (cell: string) => (/[\s",;]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell);
  return CELLS.map((row) => `${row.map(quoted).join(separator)}${end}`).join('');
}

const FILES: readonly (readonly [string, Buffer, string | undefined])[] = [
  ['with commas', Buffer.from(table(',')), undefined],
  ['with semicolons, as on Windows, behind a mark', Buffer.from(`\ufeff${table(';', '\r\n')}`), undefined],
  ['with tabs, in UTF-16', Buffer.from(`\ufeff${table('\t', '\r\n')}`, 'utf16le'), undefined],
  ['with the line ends of an old Mac', Buffer.from(table(',', '\r')), undefined],
  ['with blank lines at the end', Buffer.from(`${table(',')}\n\r\n`), undefined],
  ['without a last line end', Buffer.from(table(';').trimEnd()), undefined],
  ['in a code page that is named', Buffer.from(table(';'), 'latin1'), 'windows-1252'],
];

it.each(FILES)('reads a table %s, however it arrives', async (_name, file, encoding) => {
  expect(await rowsOf(file, [], encoding)).toEqual(ROWS);
  await fc.assert(
    fc.asyncProperty(fc.array(fc.nat(), { maxLength: 6 }), async (cuts) => {
      expect(await rowsOf(file, cuts, encoding)).toEqual(ROWS);
    }),
  );
});

it.each([',', ';', '\t'])('finds the separator %j between quoted cells, and beside stray quotes', async (separator) => {
  const cellsOf = async (...rows: readonly (readonly string[])[]) => {
    const found = await rowsOf(Buffer.from(rows.map((row) => `${row.join(separator)}\n`).join('')));
    return found.map(({ cells }) => cells);
  };
  const quoted = CELLS.map((row) => row.map((cell) => `"${cell.replaceAll('"', '""')}"`));
  expect(await cellsOf(...quoted)).toEqual(CELLS);
  expect(await cellsOf(['""', '"a"', '"b"'], ['', '', '"1,5;"'])).toEqual([
    ['', 'a', 'b'],
    ['', '', '1,5;'],
  ]);
  const inches = [
    ['size 1"', 'id'],
    ['2"', 'x'],
  ];
  expect(await cellsOf(...inches)).toEqual(inches);
});

it('counts the lines, whatever ends them within quotes', async () => {
  const file = 'id;note\r\n1;"a\r\nb\r\n\r\nc\rd\ne"\r\n2;"\r\n"\r\n\r\n3;x\r\n';
  expect((await rowsOf(Buffer.from(file))).map(({ line }) => line)).toEqual([1, 2, 8, 11]);
  const { rows, errors } = await read(Buffer.from(`${file}4;"a"b\r\n5;"x\r\ny"\r\n6;"a" b`));
  expect(errors).toEqual([
    expect.stringMatching(/^12: text follows a closing quote/),
    expect.stringMatching(/^15: text/),
  ]);
  expect(rows.slice(4)).toEqual([{ cells: ['5', 'x\r\ny'], line: 13 }]);
});

it('obeys the line by which Excel names the separator', async () => {
  expect(await rowsOf(Buffer.from('sep=;\r\na,b;c\r\n1,2;3\r\n'))).toMatchObject([
    { cells: ['a,b', 'c'] },
    { cells: ['1,2', '3'] },
  ]);
});

describe('finds the separator', () => {
  it.each([
    ['Sales, costs, and more, of May\n\nid;price\n1;2,50\n2;3,50\n', ['id', 'price']],
    ['id;price\n1;2,50\n', ['id', 'price']],
    ['id,note\n1,a; b; c\n2,d\n', ['id', 'note']],
    ['id\tnote\n1\ta, b, c\n', ['id', 'note']],
  ])('of %j', async (text, header) => {
    expect((await rowsOf(Buffer.from(text))).map(({ cells }) => cells)).toContainEqual(header);
  });
});

/** The rest of a table whose second row is `broken`: the keys that are read, and the lines that are reported. */
const BROKEN: readonly (readonly [what: string, broken: string, keys: string, lines: readonly string[]])[] = [
  ['inches', '1,"1/2" pipe,x', '2 3', ['3: text follows a closing quote. Write a quote within a cell twice']],
  ['quotes that were not doubled', '1,"say "hi, there" to me",x', '2 3', ['3: text follows']],
  ['one quote that was not doubled', '"1","6" board","x"', '2 3', ['3: text follows']],
  [
    'the same before a cell with several lines',
    '1,"6" board","a, b, c\nd, e, f\ng"',
    '2 3',
    ['3: text follows.* up to line 5 was skipped'],
  ],
  [
    'text behind a cell with several lines',
    '1,"a, b, c\nd, e, f\ng" h,x',
    '2 3',
    ['3: text follows.* up to line 5 was skipped'],
  ],
  ['a quote that nothing ends', '1,"1/2 pipe,x', '2 3', ['3: a quoted cell has no closing quote$']],
  ['a quote that the next cell seems to end', '1,"1/2 pipe,x\n4,"y",z', '4 2 3', ['3: text follows']],
  ['two of them', '1,"1/2 pipe,x\n4,"y,z\n5, "a",b', '5 2 3', ['3: text follows', '4: text follows']],
  ['a row that looks like the end of a cell', '1,"a"b,x\n4,6" nails,y', '4 2 3', ['3: text follows']],
];

describe('leaves out a row whose quotes are wrong, and no other:', () => {
  // The separator is detected in the first 16 KiB. After them, a row can arrive in parts.
  const header = `id,name,note\n0,"${'x'.repeat(16 * 1024)}",v\n`;

  it.each(BROKEN)('%s', async (_what, broken, keys, lines) => {
    for (const end of ['\n', '\r\n', '\r']) {
      const [head = '', table = ''] = [header, `${broken}\n2,nails,y\n3,glue,z\n`].map((text) =>
        text.replaceAll('\n', end),
      );
      const file = Buffer.from(`${head}${table}`);
      for (const cut of end === '\r\n' ? broken.split('').keys() : [table.length]) {
        const { rows, errors } = await read(file, [head.length, head.length + cut]);
        expect(rows.slice(2).map(({ cells }) => cells[0])).toEqual(keys.split(' '));
        expect(errors).toEqual(lines.map((line) => expect.stringMatching(line)));
        expect(rows.at(-1)?.line).toBe(broken.split('\n').length + 4);
      }
    }
  });

  it('also in the last line, with and without an end', async () => {
    for (const last of ['2,"a"b', '2,"a"b\n', '2,"a', '2,"a\n', '2,"a" b'])
      expect(await read(Buffer.from(`id,name\n1,x\n${last}`))).toMatchObject({
        rows: [{}, { line: 2 }],
        errors: [expect.stringMatching(/^3: /)],
      });
  });
});

it('takes no text for rows where a file was cut off within a cell', async () => {
  const { rows, errors } = await read(Buffer.from('id,note\n1,x\n2,"Dear Ann,\nthanks a lot,\nsee you\n'));
  expect(rows).toHaveLength(2);
  expect(errors).toEqual(['3: a quoted cell has no closing quote. Everything up to line 5 was skipped']);
});

it('names the line that is not in UTF-8, wherever the chunks end', async () => {
  const file = Buffer.concat([Buffer.from('id,name\n1,é\n'), Buffer.from('2,é\n3,x\n', 'latin1')]);
  for (let cut = 0; cut < file.length; cut++)
    await expect(rowsOf(file, [cut])).rejects.toThrow('line 3 is not in UTF-8: save the table as "CSV UTF-8"');
});
