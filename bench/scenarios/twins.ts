import { estimateS } from '../command/runner.ts';
import { scenario } from '../command/scenario.ts';
import { ownTarget } from '../command/target.ts';
import { PUT } from '../load/operations.ts';
import { seriesTable } from '../report/series.ts';

/** An A/A test: any difference that it finds is the method's error on this machine. */
export const addTwins = scenario({
  name: 'twins',
  description: 'compare the writes of two identical clusters, whose ratio should be 1',
  defaults: { keys: 1000, connections: 64, seconds: 3, repetitions: 3, warmupRequests: 3000 },
  takesS: (options) => estimateS(options, { sides: 2, stores: 2, warmups: 2 }),
  async measure(runner) {
    const targets = [await runner.open(ownTarget({})), await runner.open(ownTarget({}))];
    await Promise.all(targets.map((target) => runner.fill({ ...target, settled: undefined })));
    return seriesTable(await runner.run(targets.map((target) => ({ target, mix: PUT }))));
  },
});
