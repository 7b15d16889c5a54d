import { describe, expect, it } from 'vitest';
import { checkOptions } from './call-options.ts';

/** Options as untyped JavaScript may pass them. */
const check = (options: unknown) => () => checkOptions(options as object, 'write');

describe('options', () => {
  it('that are unknown get only advice that suits the call', () => {
    expect(() => checkOptions({ consistency: 'all' }, 'read')).toThrow(
      'expected r, pr, dot, degrade, onDegraded, timeoutMs, sloppy, signal (',
    );
    expect(() => checkOptions({ ifNoneMatch: '*' }, 'touch')).toThrow('"ifNoneMatch": expected ttl');
  });

  it.each([
    [{ contxt: 'C' }, 'there is no option "contxt": did you mean "context"?'],
    [{ ifNoneMatch: '*' }, 'there is no option "ifNoneMatch": did you mean "ifAbsent"?'],
    [{ attempts: 0 }, 'attempts: expected a whole number from 1 up, not 0'],
    [{ timeout: 5 }, 'there is no option "timeout": did you mean "timeoutMs"?'],
    [
      { lease: '1h' },
      'there is no option "lease": expected w, pw, contentType, meta, ttl, expires, degrade, onDegraded, context, idempotencyKey, ifMatch, ifAbsent, writeR, timeoutMs, sloppy, signal',
    ],
    [{ timeoutMs: '250' }, 'timeoutMs: expected whole milliseconds from 1 to 2000000000, not 250'],
    [null, 'expected an object, not null'],
    ['C', 'expected an object, not C'],
  ])('%j are refused', (options, detail) => {
    const message = `Bad option: ${detail} (bad-parameter), outcome not_applied`;
    expect(check(options)).toThrow(expect.objectContaining({ code: 'bad-parameter', message }));
  });

  it('may be those of another call, or undefined', () => {
    expect(check({ r: 2, w: 2, timeoutMs: undefined, lease: undefined })).not.toThrow();
  });

  it('of the client are others', () => {
    expect(() => checkOptions({ deadlineMs: 5, ringAware: undefined }, 'client')).not.toThrow();
    expect(() => checkOptions({ ringaware: true } as object, 'client')).toThrow(/did you mean "ringAware"\?/);
    expect(() => checkOptions({ deadlineMs: Number.POSITIVE_INFINITY }, 'client')).toThrow(
      /deadlineMs: .* not Infinity/,
    );
  });
});
