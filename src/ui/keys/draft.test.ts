import { describe, expect, it } from 'vitest';
import { draftOf, editedFrom, fieldsOf, storedFrom } from './draft.ts';
import type { Version } from './value-text.ts';

const version: Version = {
  ...{ contentType: 'text/plain', value: 'a', meta: { by: 'ann' }, lastModified: '2026-12-20T00:00:00.000Z' },
  expires: '2026-12-21T00:00:00.123Z',
};

describe('a draft', () => {
  it('keeps metadata and the exact end of a value, or that it has none', () => {
    const { lastModified: _, ...kept } = version;
    expect(fieldsOf(draftOf(version))).toEqual(kept);
    const { expires: __, ...lasting } = version;
    expect(fieldsOf(draftOf(lasting))).toMatchObject({ expires: 'never' });
  });

  it('gets the time that the reader names', () => {
    expect(fieldsOf({ ...draftOf(version), ttl: ' 2h ' })).toMatchObject({ ttl: '2h' });
    expect(fieldsOf({ ...draftOf(version), ttl: '2h' })).not.toHaveProperty('expires');
    expect(fieldsOf({ ...draftOf(version), ttl: 'never' })).toMatchObject({ expires: 'never' });
  });

  it('of JSON in one line is edited over several, and stored in one', () => {
    const value = '{"id": 12345678901234567890,"a":1}';
    const edited = editedFrom(draftOf({ ...version, value }));
    expect(edited.value).toBe('{\n  "id": 12345678901234567890,\n  "a": 1\n}');
    expect(storedFrom(edited).value).toBe(value);
    const changed = { ...edited, value: edited.value?.replace('1\n}', '2\n}') };
    expect(storedFrom(changed).value).toBe('{"id": 12345678901234567890,"a":2}');
  });

  it('of all other text is edited as it is', () => {
    for (const value of ['milk', '1', '{\n "a": 1 }', '{"a":1'])
      expect(editedFrom(draftOf({ ...version, value })).value).toBe(value);
  });
});
