import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { PauseDetector } from '../../replication/membership/failure-detection/heartbeats.ts';
import { HANDSHAKE, SocketBacklog, type Source } from './socket-backlog.ts';

function start() {
  const clock = new ManualClock();
  const backlog = new SocketBacklog(new PauseDetector(clock));
  const open = <One extends Source>(source: One, waitedMs = 0): One => {
    backlog.opened(source, clock.monotonicMs() - waitedMs, clock.monotonicMs());
    onTestFinished(() => backlog.closed(source));
    return source;
  };
  const ageMs = (source: Source): number => clock.monotonicMs() - backlog.sentMs(source, clock.monotonicMs());
  return { clock, backlog, open, ageMs };
}

it('input is new, unless this process was paused', () => {
  const { clock, open, ageMs } = start();
  const source = open({ bytesRead: 0 });
  clock.advance(300);
  expect(ageMs(source)).toBe(0);
  clock.advance(9000);
  expect(ageMs(source)).toBe(9000);
  // Others were served meanwhile.
  clock.advance(100);
  expect(ageMs(source)).toBe(9000);
});

it('a new connection has the age that it was given, even if a pause has just ended', () => {
  const { clock, open, ageMs } = start();
  clock.advance(9000);
  expect([9000, 4000, 0].map((waitedMs) => ageMs(open({ bytesRead: 0 }, waitedMs)))).toEqual([9000, 4000, 0]);
});

it('waits add up while nothing is read from a connection', () => {
  const { clock, open, ageMs } = start();
  const [unread, read] = [open({ bytesRead: 0 }, 1500), open({ bytesRead: 0 }, 1500)];
  read.bytesRead = 100;
  clock.advance(1000);
  expect([unread, read].map(ageMs)).toEqual([2500, 1500]);
});

it('a connection keeps its age through a handshake, and loses it once its buffer is empty', async () => {
  const { backlog, open, ageMs } = start();
  const [plain, secure] = [open({ bytesRead: 0 }, 9000), { bytesRead: 0, encrypted: true }];
  backlog.setReader(plain, HANDSHAKE);
  for (let i = 0; i < 3; i++) await nextTick();
  backlog.secured(plain, secure);
  expect(ageMs(secure)).toBe(9000);
  await expect.poll(() => ageMs(secure)).toBe(0);
});

it('a socket that is busy, or is not read, stays old until it has brought more than any system buffers', async () => {
  const { clock, backlog, open, ageMs } = start();
  const [idle, unread] = [open({ bytesRead: 5 }), open({ bytesRead: 5 })];
  const reader = { isReading: false };
  backlog.setReader(unread, reader);
  /** A connection on which more arrives between any two checks. */
  const busy = open({
    bytes: 0,
    get bytesRead() {
      this.bytes += 64 * 1024;
      return this.bytes;
    },
  });
  clock.advance(9000);
  const ages = () => [idle, unread, busy].map(ageMs);
  expect(ages()).toEqual([9000, 9000, 9000]);
  await expect.poll(ages).toEqual([0, 9000, 9000]);
  busy.bytes += 17 * 1024 * 1024;
  reader.isReading = true;
  await expect.poll(ages).toEqual([0, 0, 0]);
});
