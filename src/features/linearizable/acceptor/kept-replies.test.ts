import { expect, it } from 'vitest';
import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { dotOf, readDot, writeDot } from '../../../core/causality/dot.ts';
import { objectKey } from '../../../core/ids.ts';
import { fitInOneVersion, KeptReplies, readReplies, VERSION_REPLY_BYTES_MAX, writeReplies } from './kept-replies.ts';

const [KEY, OTHER_KEY] = [objectKey('redis', 'jobs'), objectKey('redis', 'other')];
const dot = (counter: number) => dotOf(1, 1, counter);
const repliesOf = (counter: number, text: string) => ({ keepMs: 100, replies: [{ dot: dot(counter), text }] });
const proposed = (counter: number, text: string) => ({ dot: dot(counter), reply: Buffer.from(text) });

function node({ bytesMax = 100_000_000 } = {}) {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const kept = new KeptReplies(clock, bytesMax);
  const keep = (counter: number, text: string, key = KEY) => kept.keep(key, dot(counter), repliesOf(counter, text));
  const textsOf = (...counters: readonly number[]) => counters.map((one) => kept.replyOf(KEY, dot(one))?.toString());
  return { clock, kept, keep, textsOf };
}

it('finds a reply by its key and the dot of its write', () => {
  const { keep, textsOf } = node();
  keep(1, 'a');
  keep(2, 'b');
  keep(3, 'c', OTHER_KEY);
  expect(textsOf(1, 2, 3)).toEqual(['a', 'b', undefined]);
});

it('forgets replies whose requests have ended', () => {
  const { clock, keep, textsOf } = node();
  for (const counter of [1, 2, 3]) {
    keep(counter, `item ${counter}`);
    clock.nowMs += 60;
  }
  expect(textsOf(1, 2, 3)).toEqual([undefined, 'item 2', 'item 3']);
  clock.nowMs += 60;
  keep(4, 'd', OTHER_KEY);
  expect(textsOf(2, 3)).toEqual([undefined, undefined]);
});

it('forgets the oldest replies at its limit', () => {
  const { keep, textsOf } = node({ bytesMax: 25_000 });
  for (const counter of [1, 2, 3]) keep(counter, 'x'.repeat(10_000));
  expect(textsOf(1, 2, 3).map((text) => text?.length)).toEqual([undefined, 10_000, 10_000]);
});

it('gives a proposal the replies of the version that it replaces, unless that is chosen or they are too old', () => {
  const { clock, kept, keep } = node();
  keep(1, 'a');
  const textsAfter = (unchosen: number | undefined) =>
    kept
      .ofProposal(KEY, {
        keepMs: 50,
        own: [proposed(2, 'b')],
        unchosen: unchosen === undefined ? undefined : dot(unchosen),
      })
      ?.replies.map(({ text }) => text);
  expect([textsAfter(1), textsAfter(undefined)]).toEqual([['b', 'a'], ['b']]);
  clock.nowMs = 101;
  expect(textsAfter(1)).toEqual(['b']);
});

it('limits the replies of a version, and prefers those of its own round', () => {
  const { kept, keep } = node();
  const half = 'x'.repeat(VERSION_REPLY_BYTES_MAX / 2);
  keep(1, half);
  const own = [proposed(2, half)];
  expect(kept.ofProposal(KEY, { keepMs: 1, own, unchosen: dot(1) })?.replies.map((one) => one.dot)).toEqual([dot(2)]);
  expect([fitInOneVersion(own), fitInOneVersion([...own, ...own])]).toEqual([true, false]);
});

it.each([repliesOf(1, '\0\xff'), undefined])('reads what precedes the dot of a version: %j', (replies) => {
  const out = new ByteWriter();
  writeReplies(out, replies);
  writeDot(out, dot(7));
  const source = new ByteReader(out.view());
  expect([readReplies(source), readDot(source)]).toEqual([replies, dot(7)]);
});
