import { expect, it } from 'vitest';
import { ContinuousTime } from './system-clock.ts';

function machine() {
  const times = { wall: 1_000_000, running: 500, uptime: 90_000 };
  let asked = 0;
  const time = new ContinuousTime({
    wallMs: () => times.wall,
    runningMs: () => times.running,
    uptimeMs: () => {
      asked++;
      return times.uptime;
    },
  });
  const pass = (ms: number): void => {
    times.wall += ms;
    times.running += ms;
    times.uptime += ms;
  };
  const suspend = (ms: number): void => {
    times.wall += ms;
    times.uptime += ms;
    // On suspension devices are stopped after processes, and they are resumed before them.
    pass(200);
  };
  return { times, time, pass, suspend, asked: () => asked };
}

it('counts on while the machine is suspended, each time', () => {
  const { time, pass, suspend } = machine();
  const startMs = time.nowMs();
  pass(1000);
  suspend(60_000);
  expect(time.nowMs() - startMs).toBe(61_200);
  pass(0.1);
  suspend(3_600_000);
  expect(time.nowMs() - startMs).toBeCloseTo(3_661_400.1);
});

it('ignores corrections of the wall clock, in either direction', () => {
  const { time, pass, times } = machine();
  const startMs = time.nowMs();
  for (const jump of [-3_600_000, 86_400_000, -50]) {
    pass(1000);
    times.wall += jump;
    time.nowMs();
  }
  pass(1000);
  expect(time.nowMs() - startMs).toBe(4000);
});

it('asks how long the machine has been up only where the wall clock has jumped', () => {
  const { time, pass, suspend, asked } = machine();
  const before = asked();
  for (let i = 0; i < 1000; i++) {
    pass(7);
    time.nowMs();
  }
  expect(asked()).toBe(before);
  suspend(5000);
  time.nowMs();
  time.nowMs();
  expect(asked()).toBe(before + 1);
});
