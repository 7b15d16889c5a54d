/**
 * Breaks the product in every way of the list and prints, in Markdown, which checker of the simulator finds it and after how many
 * seeds. Names given as arguments choose among the list, and `--sample N --seed S` draws N of those.
 * Ends with 1 when one of them is not found as it should be.
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { roll } from '../world/chance.ts';
import { Mutants, type Verdict } from './mutant.ts';
import { isSimulated, type Mutation } from './mutation.ts';
import { MUTATIONS } from './mutations.ts';

const { values, positionals: wanted } = parseArgs({
  options: { sample: { type: 'string', default: `${MUTATIONS.length}` }, seed: { type: 'string', default: '1' } },
  allowPositionals: true,
});
for (const [name, text] of Object.entries(values)) {
  if (/^\d{1,9}$/.test(text)) continue;
  process.stderr.write(`--${name}: expected a whole number, got "${text}"\n`);
  process.exit(2);
}
const named = MUTATIONS.filter(
  ({ name, rule }) => wanted.length === 0 || wanted.some((text) => name.includes(text) || rule === text),
);
const lot = (mutation: Mutation): number => roll(Number(values.seed), MUTATIONS.indexOf(mutation));
const drawn = named.toSorted((a, b) => lot(a) - lot(b)).slice(0, Number(values.sample));
const chosen = named.filter((mutation) => drawn.includes(mutation));
const verdicts = new Map<Mutation, Verdict>();
const processes = Math.min(availableParallelism(), 8);
const mutants = new Mutants(processes);

async function work(queue: Mutation[]): Promise<void> {
  for (let mutation = queue.shift(); mutation !== undefined; mutation = queue.shift()) {
    const startedMs = performance.now();
    const verdict = await mutants.judge(mutation);
    verdicts.set(mutation, verdict);
    const tookMs = Math.round(performance.now() - startedMs);
    process.stderr.write(`${mutation.name}: ${described(mutation, verdict)} (${tookMs} ms)\n`);
  }
}

function described(mutation: Mutation, verdict: Verdict): string {
  switch (verdict.kind) {
    case 'caught':
      return `${verdict.checker}, ${effort(mutation, verdict.seeds)} seeds: ${verdict.what.slice(0, 160)}`;
    case 'survived':
      return `NOT FOUND in ${verdict.seeds} seeds`;
    case 'wrong':
      return `WRONG: ${verdict.reason}`;
  }
}

function effort(mutation: Mutation, seeds: number): string {
  if (!isSimulated(mutation)) return 'its own';
  const { scenario, among } = mutation;
  if (scenario !== undefined) return `scenario: ${scenario}`;
  return among === undefined ? String(seeds) : `${seeds} (${among})`;
}

function row(mutation: Mutation): string {
  const verdict = verdicts.get(mutation);
  const { name, rule } = mutation;
  if (verdict?.kind !== 'caught')
    return `| ${name} | ${rule} | **not found** | ${isSimulated(mutation) ? mutation.seedsMax : ''} |`;
  return `| ${name} | ${rule} | ${verdict.checker} | ${effort(mutation, verdict.seeds)} |`;
}

const queue = [...chosen];
await Promise.all(Array.from({ length: processes }, () => work(queue)));
mutants.close();
const missed = chosen.filter((mutation) => verdicts.get(mutation)?.kind !== 'caught');
const table = ['| mutation | rule | found by | seeds |', '|---|---|---|---|', ...chosen.map(row)];
process.stdout.write(
  `${table.join('\n')}\n\n${chosen.length - missed.length} of ${chosen.length} mutations are found.\n`,
);
if (missed.length > 0 || chosen.length === 0) process.exitCode = 1;
