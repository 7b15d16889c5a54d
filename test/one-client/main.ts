/** Runs a range of seeds of the one-client test. Ends with 1 if one of them fails, and with 2 on a wrong option. */
import { parseArgs } from 'node:util';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { runSeed } from './run-seed.ts';

const USAGE = `npm run one-client -- [options]
  --seed N   the first seed (default: 1)
  --runs N   the number of seeds (default: 1 with --seed, otherwise 100)
  --brief    print only the first line of each failure
  --trace    print all requests, faults and log lines`;

const { first, runs, brief, trace } = options();
const totals = { requests: 0, served: 0, reads: 0, exact: 0 };
let failed = 0;
for (let seed = first; seed < first + runs; seed++) {
  const result = await runSeed(seed);
  if (trace) say(result.trace.join('\n'));
  for (const name of ['requests', 'served', 'reads', 'exact'] as const) totals[name] += result.counts[name];
  if (result.failure === undefined) continue;
  failed++;
  say(brief ? result.failure.replace(/\n.*/s, '') : `${result.failure}\n`);
}
const { user, system } = process.cpuUsage();
say(
  `${failed} of ${runs} seeds failed; ${totals.served} of ${totals.requests} requests were served; ` +
    `${totals.exact} of ${totals.reads} reads had one right result; ${((user + system) / 1e6).toFixed(1)} s of processor time`,
);
process.exitCode = failed === 0 ? 0 : 1;

function options() {
  try {
    const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
    const { seed, runs, ...flags } = parseArgs({
      options: { seed: text, runs: text, brief: flag, trace: flag },
    }).values;
    return { ...flags, first: whole(seed ?? '1'), runs: whole(runs ?? (seed === undefined ? '100' : '1')) };
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n${USAGE}\n`);
    process.exit(2);
  }
}

function whole(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new Error(`expected a whole number, not ${text}`);
  return Number(text);
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
