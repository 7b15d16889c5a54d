/** `npm run gate`. Exits with 1 unless all chosen stages have passed, and with 2 on a wrong argument. */
import { execSync } from 'node:child_process';
import { formatTable } from '../../bench/report/table.ts';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { Gate } from './gate.ts';
import { hasPassed, tableOf } from './results.ts';
import { STAGES } from './stages.ts';

const NAMES = STAGES.map(({ name }) => name);
const USAGE = `usage: npm run gate -- [--status] [STAGE...]
  --status  run nothing, and only print the table
  STAGE     default: all of ${NAMES.join(', ')}`;

const say = (line: string): void => void process.stdout.write(`${line}\n`);

const args = process.argv.slice(2);
const names = args.filter((arg) => arg !== '--status');
const unknown = names.find((name) => !NAMES.includes(name));
if (unknown !== undefined) {
  process.stderr.write(`expected a stage or --status, got "${unknown}"\n${USAGE}\n`);
  process.exit(2);
}

const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => interruption.abort(new Error(`interrupted by ${signal}`)));

const chosen = STAGES.filter(({ name }) => names.length === 0 || names.includes(name));
const gate = new Gate('.', STAGES, say);
try {
  // The fingerprints are taken by now. A file that has changed since the last build must not pass as tested.
  execSync('npm run --silent build', { stdio: 'inherit' });
  if (!args.includes('--status')) for (const stage of chosen) await gate.run(stage, interruption.signal);
} catch (error) {
  say(`\n${messageOf(error)}\nThe same command resumes with the first step that has no result.`);
}
const states = chosen.map((stage) => gate.stateOf(stage));
say(`\n${formatTable(tableOf(states))}`);
for (const { passed, command } of states.flatMap(({ results }) => results)) if (!passed) say(`failed: ${command}`);
process.exitCode = states.every(hasPassed) ? 0 : 1;
