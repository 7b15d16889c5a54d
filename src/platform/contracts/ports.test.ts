import { expect, it } from 'vitest';
import { NodeLife, simulatedClock, World } from '../../../test/simulator/world/world.ts';
import { endsWithin, sleep } from './ports.ts';

it('endsWithin does not take a long pause of the process for slow work', async () => {
  const [world, life] = [new World(1), new NodeLife()];
  const clock = simulatedClock(world, { rate: 1, offsetMs: 0 }, life);
  const twoSteps = sleep(clock, 10).then(() => sleep(clock, 10));
  const results = Promise.all([endsWithin(clock, 30_000, twoSteps), endsWithin(clock, 30_000, new Promise(() => {}))]);
  life.pause();
  await world.run(60_000);
  life.resume();
  await world.run(90_000);
  expect(await results).toEqual([true, false]);
});
