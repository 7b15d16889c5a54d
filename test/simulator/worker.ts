/** A process that runs the jobs it is sent, one after the other. */
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { type Job, type Report, runJob } from './run-seed.ts';

// Errors are part of many answers, and their stacks cost 3 % of the time. Who looks into a failure runs it with its
// trace.
Error.stackTraceLimit = 0;

async function run(job: Job): Promise<Report> {
  if (job.mutation === undefined && job.among === undefined) return runJob(job);
  const { runMutant } = await import('./mutations/run-mutant.ts');
  return runMutant(job);
}

process.on('message', (job: Job) => {
  run(job).then(
    (report) => process.send?.(report),
    (error: unknown) => {
      process.stderr.write(`seed ${job.seed}: ${messageOf(error)}\n`);
      process.exit(1);
    },
  );
});
// These may reach every process of the command: the one that started this one decides.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => undefined);
process.on('disconnect', () => process.exit(0));
