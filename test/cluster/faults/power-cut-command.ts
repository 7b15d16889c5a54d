/** `npm run faults` with `--power-cuts` or `--bank`. docs/inside/correctness.md has the options. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { messageOf } from '../../../src/platform/contracts/errors.ts';
import { reportCounts } from '../../gate/counts.ts';
import { runBank } from './bank/bank-run.ts';
import { FILE_SYSTEMS, type FileSystem } from './disk-image.ts';
import { sum, summary, totalsOf } from './fault-report.ts';
import { canCreateNamespaces, isInOwnNamespaces, rerunInOwnNamespaces } from './namespaces.ts';
import { runControl, runPowerCuts } from './power-cut-run.ts';

const PACKAGES = { xfs: 'xfsprogs', ext4: 'e2fsprogs' } as const;

const BANK_NODES = 5;

const say = (text: string): void => void process.stdout.write(`${text}\n`);

/** Resolves with the exit code: 1 if a check failed, 2 if the run could not begin. */
export async function powerCutCommand(args: string[]): Promise<number> {
  let options: Options;
  try {
    options = parseOptions(args);
    const reason = whyNoPowerCuts(options.fileSystem);
    if (reason !== undefined) throw new Error(reason);
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n`);
    return 2;
  }
  if (!isInOwnNamespaces()) return rerunInOwnNamespaces();
  const { failures, ...counts } = await (options.isBank ? runOneBank(options) : runAll(options));
  reportCounts(counts);
  return failures === 0 ? 0 : 1;
}

/** Returns what this machine lacks, if anything. */
export function whyNoPowerCuts(fileSystem: FileSystem): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0)
    return 'power cuts need root on Linux, to mount disk images and shut them down';
  const tools = { unshare: 'util-linux', xfs_io: 'xfsprogs', [`mkfs.${fileSystem}`]: PACKAGES[fileSystem] };
  for (const [tool, name] of Object.entries(tools))
    if (spawnSync(tool, ['-V']).error !== undefined) return `power cuts need ${tool}: install the package ${name}`;
  if (!existsSync('/dev/loop-control') || !canCreateNamespaces())
    return 'power cuts need root with loop devices and namespaces: a container must be privileged';
  return undefined;
}

type Options = ReturnType<typeof parseOptions>;

function parseOptions(args: string[]) {
  const { values } = parseArgs({
    args,
    options: {
      'power-cuts': { type: 'boolean' },
      bank: { type: 'boolean', default: false },
      'file-system': { type: 'string', default: 'xfs' },
      minutes: { type: 'string', default: '5' },
      seed: { type: 'string', default: String(Math.floor(Math.random() * 1e6)) },
      nodes: { type: 'string' },
      keep: { type: 'boolean', default: false },
    },
  });
  const { 'file-system': name, minutes, seed, nodes, keep, bank: isBank } = values;
  const fileSystem = FILE_SYSTEMS.find((known) => known === name);
  if (fileSystem === undefined) throw new Error(`--file-system: expected ${FILE_SYSTEMS.join(' or ')}, got "${name}"`);
  if (!/^\d+(\.\d+)?$/.test(minutes)) throw new Error(`--minutes: expected a number from 0, got "${minutes}"`);
  if (!/^\d{1,9}$/.test(seed)) throw new Error(`--seed: expected a whole number of up to 9 digits, got "${seed}"`);
  if (nodes !== undefined && !/^[13-9]$/.test(nodes)) throw new Error(`--nodes: expected 1, or 3 to 9, got "${nodes}"`);
  if (isBank && nodes !== undefined) throw new Error(`--nodes: expected none, since the bank has ${BANK_NODES}`);
  const clusterSizes = nodes === undefined ? [1, 3] : [Number(nodes)];
  return { fileSystem, minutes: Number(minutes), seed: Number(seed), clusterSizes, keep, isBank };
}

async function runOneBank({ fileSystem, minutes, seed, keep }: Options) {
  const report = await runBank({ fileSystem, nodes: BANK_NODES, seed, faultsMs: minutes * 60_000, keep, say });
  for (const surprise of new Set(report.surprises)) say(`surprise: ${surprise}`);
  say(JSON.stringify({ ...report.operations, ...report.faults }, null, 2));
  say(summary(report));
  return totalsOf(report);
}

/** The control's operations and cuts do not count in the totals. */
async function runAll({ fileSystem, minutes, seed, clusterSizes, keep }: Options) {
  const total = { faults: 0, operations: 0, failures: (await controlLosesWrites(fileSystem, seed)) ? 0 : 1 };
  const faultsMs = (minutes * 60_000) / clusterSizes.length;
  for (const nodes of clusterSizes) {
    say(`\n${nodes === 1 ? 'one node' : `${nodes} nodes`} on ${fileSystem}, seed ${seed}`);
    const report = await runPowerCuts({ fileSystem, nodes, seed, faultsMs, keep, say });
    for (const surprise of new Set(report.surprises)) say(`surprise: ${surprise}`);
    for (const [kind, count] of Object.entries(report.faults)) say(`cuts of ${kind}: ${count}`);
    say(`deletes acknowledged: ${sum(report.operations, 'delete acknowledged')}`);
    say(summary(report));
    const { operations, faults, failures } = totalsOf(report);
    total.operations += operations;
    total.faults += faults;
    total.failures += failures;
  }
  say(`\n${total.faults} power cuts on ${fileSystem}: ${total.failures} failures`);
  return total;
}

async function controlLosesWrites(fileSystem: FileSystem, seed: number): Promise<boolean> {
  say(`control on ${fileSystem}: a node that does not flush (durability: os) must lose writes`);
  const report = await runControl(fileSystem, seed);
  say(summary(report));
  const hasLost = report.violations.some(({ kind }) => kind === 'lost');
  say(hasLost ? 'the control lost writes, as it must' : 'the control lost no write, so these power cuts prove nothing');
  return hasLost;
}
