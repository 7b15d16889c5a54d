import { expect, it } from 'vitest';
import { FixedOrder } from './node-order.ts';

const isReady = async (): Promise<boolean> => true;

it('the first node comes first, unless it has failed and served nothing since', () => {
  const order = new FixedOrder(['a:1', 'b:1', 'c:1'], isReady);
  const [a = '', b = '', c = ''] = order.urlsFor();
  order.served(b);
  expect(order.urlsFor()).toEqual([a, b, c]);
  order.failed(a);
  expect(order.urlsFor()).toEqual([b, c, a]);
  order.served(a);
  expect(order.urlsFor()).toEqual([a, b, c]);
});

it('a node that was not named is not asked', () => {
  const order = new FixedOrder(['a:1'], isReady);
  order.served('http://b:1');
  order.failed('http://b:1');
  expect(order.urlsFor()).toEqual(['http://a:1']);
});
