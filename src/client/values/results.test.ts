import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import { type Content, withContent, withoutContent } from './results.ts';

function stored(value: string | Uint8Array, contentType = 'application/octet-stream') {
  return withContent({ value: Buffer.from(value), contentType }, 'carts/42');
}

describe('a value that was read', () => {
  it('is text or a document, whatever its content type', () => {
    expect(stored('é').text()).toBe('é');
    expect(stored('{"items":["milk"]}', 'application/x-www-form-urlencoded').json()).toEqual({ items: ['milk'] });
  });

  it('has the type that its reader knows, and may be one of a program that tests itself', () => {
    const sum = (content: Content): number => content.json<readonly number[]>().reduce((a, b) => a + b);
    const own = { value: Buffer.from(''), contentType: '', meta: {}, text: () => '', json: () => [3, 4] };
    expect([sum({ ...own, ...stored('[1,2]'), json: stored('[1,2]').json }), sum(own)]).toEqual([3, 7]);
  });

  it('is a document behind a byte order mark too, which text keeps', () => {
    expect(stored('\uFEFF[1]').json()).toEqual([1]);
    expect(stored('\uFEFF[1]').text()).toBe('\uFEFF[1]');
  });

  it('that is not valid JSON: the error names the key and what it holds', () => {
    const message = /^Not JSON: carts\/42 holds 5 bytes of text\/plain: .*token.* \(bad-body\)$/;
    expect(() => stored('hello', 'text/plain').json()).toThrow(
      expect.objectContaining({ code: 'bad-body', message: expect.stringMatching(message) }),
    );
  });

  it('that is not valid UTF-8 is neither', () => {
    const bytes = stored(Uint8Array.of(0xff), 'image/png');
    expect(() => bytes.text()).toThrow(/^Not text: carts\/42 holds 1 bytes of image\/png: /);
    expect(() => bytes.json()).toThrow(/^Not JSON: carts\/42 holds 1 bytes of image\/png: /);
  });

  it('compares, copies and prints like its fields alone', () => {
    const plain = { value: Buffer.from('1'), contentType: 'text/plain' };
    const result = stored('1', 'text/plain');
    expect(isDeepStrictEqual(result, plain)).toBe(true);
    expect(Object.keys({ ...result })).toEqual(['value', 'contentType']);
    expect(JSON.stringify(result)).toBe(JSON.stringify(plain));
    expect(structuredClone(result)).toEqual(structuredClone(plain));
  });
});

describe('a result without a single value', () => {
  const common = { context: '', facts: {} };

  it.each([
    [{ kind: 'missing', ...common } as const, 'nothing is stored under carts/42'],
    [{ kind: 'siblings', siblings: [stored('1'), stored('2')], ...common } as never, 'carts/42 has 2 siblings'],
  ])('says so by name to whoever reads it as one', (result, reason) => {
    const read = withoutContent(result, 'carts/42') as unknown as Content;
    const error = expect.objectContaining({ code: result.kind, message: expect.stringContaining(reason) });
    expect(() => read.json()).toThrow(error);
    expect(() => read.text()).toThrow(error);
    expect(Object.keys(read)).toEqual(Object.keys(result));
  });
});
