import { Dice } from '../../../simulator/world/chance.ts';
import { type FaultReport, Findings } from '../fault-report.ts';
import { FaultRounds } from '../fault-rounds.ts';
import { onDiskImages, type PowerCutOptions } from '../power-cut-run.ts';
import { Bank } from './bank.ts';
import { BankFaults } from './bank-faults.ts';

/** Runs a bank under rounds of faults. The last of the nodes joins during the first round. */
export function runBank(options: PowerCutOptions): Promise<FaultReport> {
  const { seed, faultsMs, nodes, say } = options;
  const shape = { founders: nodes - 1, n: 3, isProxied: 'dials', patienceMs: 300_000 } as const;
  return onDiskImages(options, shape, async (cluster, disks) => {
    const findings = new Findings(say);
    const bank = await Bank.open(cluster, seed, findings);
    await bank.backups.follow(cluster.ids.slice(0, shape.founders));
    const faults = new BankFaults(cluster, disks, new Dice(seed), findings);
    const report = await new FaultRounds(cluster, [bank], faults, findings).run(seed, faultsMs);
    return { report, keep: options.keep || report.violations.length + report.surprises.length > 0 };
  });
}
