import { runInNewContext } from 'node:vm';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { sentItem } from '../many-keys/batch.ts';
import { bytesOf, encodeValue } from './stored-value.ts';

const BYTES = Uint8Array.of(65, 66, 67, 68);

function sharedBytes(): Uint8Array {
  const shared = new Uint8Array(new SharedArrayBuffer(4));
  shared.set(BYTES);
  return shared;
}

/** The bytes and the type that a server receives for a value. */
async function sent(value: unknown): Promise<readonly [text: string, contentType: string | null]> {
  const { body, contentType } = encodeValue(value);
  const request = new Request('http://node/', { method: 'PUT', body });
  return [await request.text(), contentType ?? request.headers.get('content-type')];
}

describe('a value to store', () => {
  it.each([
    ['text', 'é', 'é'],
    ['a Buffer', Buffer.from('ABCD'), 'ABCD'],
    ['an ArrayBuffer', BYTES.buffer, 'ABCD'],
    ['a part of one', new DataView(BYTES.buffer, 1, 2), 'BC'],
    ['shared memory', sharedBytes(), 'ABCD'],
    ['a shared buffer', sharedBytes().buffer, 'ABCD'],
    ['a Blob', new Blob(['ABCD']), 'ABCD'],
  ])('%s has no type of its own', async (_name, value, text) => {
    expect(await sent(value)).toEqual([text, null]);
  });

  it.each([
    [42, '42'],
    [12n, '12'],
    [true, 'true'],
    [new URL('http://h/x'), 'http://h/x'],
  ])('%s is stored as text', async (value, text) => {
    expect(await sent(value)).toEqual([text, 'text/plain;charset=UTF-8']);
  });

  it('keeps the type that fetch gives it', async () => {
    expect(await sent(new Blob(['a{}'], { type: 'text/css' }))).toEqual(['a{}', 'text/css']);
    expect(await sent(new URLSearchParams('a=1'))).toEqual(['a=1', 'application/x-www-form-urlencoded;charset=UTF-8']);
  });

  it('cannot be text that was cut within a character', () => {
    const cut = '\u{1F600}'.slice(0, 1);
    expect(() => encodeValue(cut)).toThrow(expect.objectContaining({ code: 'bad-body', outcome: 'not_applied' }));
  });

  it('is not looked through for what it may be: its bytes are no fields', () => {
    const asked: PropertyKey[] = [];
    const bytes = new Proxy(new Uint8Array(4), {
      ownKeys: (target) => {
        asked.push('ownKeys');
        return Reflect.ownKeys(target);
      },
    });
    // A proxy is not a view, so this is refused in the end.
    expect(() => encodeValue(bytes)).toThrow();
    expect(asked).toEqual([]);
  });

  it('is copied: the bytes for the next node are those of the first', () => {
    const value = Uint8Array.from(BYTES);
    const { body } = encodeValue(value);
    value.fill(0);
    expect(body).toEqual(BYTES);
  });

  it.each([
    ['null', null],
    ['undefined', undefined],
    ['Object', { items: ['milk'] }],
    ['Object', { json: 1, contentType: 'text/plain' }],
    ['Array', ['milk']],
    ['Date', new Date(0)],
    ['Map', new Map()],
    ['Promise', Promise.resolve('forgotten await')],
    ['Function', () => 'v'],
  ])('cannot be %s, and the error says what can be done', (name, value) => {
    const message = `Bad value: expected text or bytes, found ${name}: pass { json: value } to store a document (bad-body), outcome not_applied`;
    expect(() => encodeValue(value)).toThrow(expect.objectContaining({ code: 'bad-body', message }));
  });
});

describe('a value of a simulated browser', () => {
  function installed<Class extends new () => object>(name: string, type: Class): object {
    vi.stubGlobal(name, type);
    onTestFinished(() => void vi.unstubAllGlobals());
    return new type();
  }

  it('is stored with its content if it is a Blob that can be read', async () => {
    class Readable {
      readonly type = 'text/css';
      readonly arrayBuffer = async () => BYTES.buffer;
    }
    expect(await bytesOf(encodeValue(installed('Blob', Readable)))).toEqual({ body: BYTES, contentType: 'text/css' });
  });

  it.each(['Blob', 'FormData'])('is refused if it is a %s that cannot', async (name) => {
    const value = installed(
      name,
      class {
        *[Symbol.iterator]() {}
      },
    );
    const error = { code: 'bad-body', message: expect.stringContaining('test environment') };
    await expect(bytesOf(encodeValue(value))).rejects.toMatchObject(error);
  });
});

class Price {
  readonly #cents = 4711;
  format(): string {
    return `${this.#cents}`;
  }
}

class Offer extends Price {
  readonly name = 'tea';
}

/** As compilers for older targets write a private field. */
class CompiledPrice {
  static readonly centsOf = new WeakMap<object, number>();
  get cents(): number | undefined {
    return CompiledPrice.centsOf.get(this);
  }
}

class Line {
  readonly count = 2;
  get total(): number {
    return this.#times(3);
  }
  #times(price: number): number {
    return this.count * price;
  }
}

describe('a document', () => {
  it.each([
    [{ items: ['milk'], note: undefined }, '{"items":["milk"]}'],
    [null, 'null'],
    [{ none: { toJSON: () => null } }, '{"none":null}'],
    ['text', '"text"'],
    [[new Line(), new (class {})()], '[{"count":2},{}]'],
    [Object.assign(new Price(), { toJSON: () => 4711 }), '4711'],
    [runInNewContext('({ other: {} })'), '{"other":{}}'],
    [[new Date(0), {}], '["1970-01-01T00:00:00.000Z",{}]'],
  ])('is stored as JSON', async (json, text) => {
    expect(await sent({ json })).toEqual([text, 'application/json']);
  });

  const circular: { self?: object } = {};
  circular.self = circular;
  it.each([
    ['undefined', undefined, /JSON cannot express undefined/],
    ['an undefined item', [undefined], /JSON cannot express undefined/],
    ['NaN', { price: Number.NaN }, /: price: JSON cannot express NaN/],
    ['NaN far down', { order: { items: [{}, { price: 0 / 0 }] } }, /: order\.items\.1\.price: JSON cannot express NaN/],
    ['NaN itself', Number.NaN, /^Bad value: JSON cannot express NaN/],
    ['a Map', { items: new Map([['milk', 1]]) }, /items: JSON cannot express Map/],
    ['a Promise', Promise.resolve({}), /JSON cannot express Promise/],
    ['a class with private fields', [new Price()], /private fields of Price: .*toJSON/],
    ['one that also has public fields', new Offer(), /private fields of Offer/],
    ['one that has only getters', new CompiledPrice(), /private fields of CompiledPrice/],
    ['an invalid Date', { at: new Date('soon') }, /JSON cannot express an invalid Date/],
    ['an Error with a code', Object.assign(new Error('declined'), { code: 1 }), /JSON cannot express Error/],
    ['bytes', { bytes: BYTES }, /JSON cannot express Uint8Array/],
    ['a BigInt', { count: 1n }, /count: JSON cannot express a BigInt/],
    ['a cycle', circular, /circular structure/],
    ['a hole', { items: new Array(1) }, /JSON cannot express undefined/],
  ])('cannot hold %s', (_name, json, message) => {
    const expected = { code: 'bad-body', outcome: 'not_applied', message: expect.stringMatching(message) };
    expect(() => encodeValue({ json })).toThrow(expect.objectContaining(expected));
  });

  it('is checked in the map of a batch too', () => {
    const operation = { update: { price: { assign: new Price() } } };
    expect(() => sentItem('b', { op: 'update', key: 'k', type: 'map', operation })).toThrow('private fields');
  });
});
