import { expect, it } from 'vitest';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { PauseDetector } from '../membership/failure-detection/heartbeats.ts';
import { SocketBacklog } from './socket-backlog.ts';

function start() {
  const clock = new ManualClock();
  const backlog = new SocketBacklog(new PauseDetector(clock));
  const source = { bytesRead: 0, isReading: true };
  const sentMs = (): number => backlog.sentMs(source, clock.monotonicMs());
  return { clock, backlog, source, sentMs };
}

it('what is read has just come, unless this process stood still', () => {
  const { clock, backlog, source, sentMs } = start();
  backlog.opened(source);
  clock.advance(300);
  expect(sentMs()).toBe(300);
  clock.advance(9000);
  expect(sentMs()).toBe(300);
  // Others were served meanwhile.
  clock.advance(100);
  expect(sentMs()).toBe(400);
});

it('a connection that waited to be accepted may bring what was sent meanwhile', () => {
  const { clock, backlog, source, sentMs } = start();
  clock.advance(9000);
  backlog.sentMs({ bytesRead: 0, isReading: true }, clock.monotonicMs());
  backlog.opened(source);
  expect(sentMs()).toBe(0);
});

it('a socket that brings a lot, or is not read, may have more of that time, until no system keeps so much', async () => {
  const { clock, backlog } = start();
  const idle = { bytesRead: 5, isReading: true };
  const unread = { bytesRead: 5, isReading: false };
  /** A connection on which more arrives between any two checks. */
  const busy = {
    bytes: 0,
    isReading: true,
    get bytesRead() {
      this.bytes += 64 * 1024;
      return this.bytes;
    },
  };
  for (const source of [idle, unread, busy]) backlog.opened(source);
  clock.advance(9000);
  const sentMs = () => [idle, unread, busy].map((source) => backlog.sentMs(source, clock.monotonicMs()));
  expect(sentMs()).toEqual([0, 0, 0]);
  await expect.poll(sentMs).toEqual([9000, 0, 0]);
  busy.bytes += 17 * 1024 * 1024;
  unread.isReading = true;
  await expect.poll(sentMs).toEqual([9000, 9000, 9000]);
});
