import { describe, expect, it } from 'vitest';
import { TableRows } from './table-rows.ts';

const warnings: string[] = [];

/** The result of each line: the key and its value, or the error. */
function read(key: string | undefined, ...lines: readonly string[]): readonly unknown[] {
  warnings.length = 0;
  const rows = new TableRows(key, (text) => warnings.push(text));
  const results = lines.map((line, i) => {
    try {
      const found = rows.read(line.split(','), i + 1);
      return found && [found.key, found.versions[0]?.value];
    } catch (error) {
      if (error instanceof Error && error.name !== 'FatalError') return error.message;
      throw error;
    }
  });
  rows.end();
  return results;
}

it('makes an object of each row, and leaves every cell as it is', () => {
  expect(read('id', 'id, name ,', '007,,', ',,', '12345678901234567890,1.50')).toEqual([
    undefined,
    ['007', { json: { id: '007', name: '' } }],
    undefined,
    ['12345678901234567890', { json: { id: '12345678901234567890', name: '1.50' } }],
  ]);
});

it('finds the key column in another letter case, and prefers an exact match', () => {
  expect(read('id', 'name,ID', 'x,1')[1]).toEqual(['1', { json: { name: 'x', ID: '1' } }]);
  expect(read('id', 'ID,Id,id', '1,2,3')[1]).toEqual(['3', expect.anything()]);
});

describe('says what is wrong with a row:', () => {
  it.each([
    [',x', 'column "id": expected a key, but the cell is empty'],
    ['1', 'expected 2 cells, as in the header, but found 1'],
    ['1,x,y', 'expected 2 cells, as in the header, but found 3: text that contains a separator needs quotes'],
    ['4.00638E+12,x', 'column "id": 4.00638E+12 may be a long number that the spreadsheet rounded'],
  ])('%s', (row, reason) => {
    expect(read('id', 'id,name', row, '2,y')).toEqual([undefined, expect.stringContaining(reason), expect.any(Array)]);
  });
});

it.each([
  [',id,name', '0,1,y', '1,2,z'],
  ['id,,name', '1,0,y', '2,1,z'],
  ['id,name,', '1,y,0', '2,z,1'],
])('leaves out a column without a name, such as row numbers, and tells of it once: %s', (...lines) => {
  expect(read('id', ...lines).slice(1)).toEqual([
    ['1', { json: { id: '1', name: 'y' } }],
    ['2', { json: { id: '2', name: 'z' } }],
  ]);
  expect(warnings).toEqual([expect.stringMatching(/^line 2: cell \d, "0", has no name in the header/)]);
});

it('tells once of a column with numbers that a spreadsheet has rounded', () => {
  expect(read('id', 'id,ean', '1,4.00638E+12', '2,4.00639E+12')).toHaveLength(3);
  expect(warnings).toEqual([
    expect.stringMatching(/^line 2, column "ean": is stored as it is, but 4\.00638E\+12 may be/),
  ]);
});

describe('without a header that names the keys', () => {
  it.each([
    [undefined, ['id,name', '1,x'], 'use --key to name the column that contains the keys: line 1 has "id", "name"'],
    ['sku', ['id,name', '1,x'], 'there is no column "sku": line 1 has "id", "name"'],
    ['id', ['ID,Id', '1,x'], 'line 1: --key id matches the columns "ID", "Id"'],
    ['id', ['People,2026', 'ID,name'], 'delete everything above line 2, which has the column "ID"'],
    [undefined, ['People,', ',', 'id,name', '1,x'], '"People", seems to be a title: delete everything above line 3'],
    ['id', ['People,2026', 'id,name'], '"People", seems to be a title: delete everything above line 2'],
    ['id', ['id,name,name'], 'two columns are named "name"'],
  ])('--key %s: %j is refused as a whole', (key, lines, reason) => {
    expect(() => read(key, ...lines)).toThrow(
      expect.objectContaining({ exitCode: 2, message: expect.stringContaining(reason) }),
    );
  });
});
