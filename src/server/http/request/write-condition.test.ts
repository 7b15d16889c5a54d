import { beforeAll, describe, expect, it } from 'vitest';
import { httpOptions } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { parseDot } from '../../../core/causality/dot.ts';
import type { Condition } from '../../../core/condition.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { HttpContext } from '../http-context.ts';
import { noHeaders } from './request-headers.ts';
import { writeCondition } from './write-condition.ts';

const store = new MemoryNodeApi();
const http = new HttpContext(httpOptions(store));
beforeAll(() => store.putBucket('locks', { conflict: 'refuse' }));

const conditionOf = (ifMatch: string): Condition | undefined =>
  writeCondition(http, 'locks', { ...noHeaders(), ifMatch });
const etag = (dot: string, more = ''): string => `"${http.creation}-${dot}${more}"`;
const writtenBy = (...dots: string[]) => ({ kind: 'written-by', dots: dots.map(parseDot) });

describe('If-Match', () => {
  it('names writes by their strong ETags', () => {
    expect(conditionOf(`${etag('1.2.3')}, ${etag('2.2.9')}`)).toEqual(writtenBy('1.2.3', '2.2.9'));
    expect(conditionOf('"of another cluster-1.2.3", W/"other"')).toEqual(writtenBy());
  });

  it.each([
    ['nginx', `W/${etag('1.2.3')}`],
    ['Apache and Caddy', etag('1.2.3', '-gzip')],
    ['Jetty', etag('1.2.3', '--gzip')],
    ['two proxies', `W/${etag('1.2.3', '-br')}`],
  ])('with an ETag that %s has changed is refused, and the error has the right one', (_, changed) => {
    expect(() => conditionOf(changed)).toThrow(StoreError);
    expect(() => conditionOf(changed)).toThrow(`send ${etag('1.2.3')}`);
    // A strong ETag beside it can match.
    expect(conditionOf(`${changed}, ${etag('1.2.4')}`)).toEqual(writtenBy('1.2.4'));
  });
});
