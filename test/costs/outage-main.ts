/** `npm run costs:outage`: prints what requests cost while a node is down. */

import { Command } from 'commander';
import { markdownTable } from '../../bench/report/table.ts';
import { countOutageCosts, OUTAGE_KINDS, type OutageCost } from './outage-costs.ts';

const command = new Command('costs:outage')
  .argument('[nodes...]', 'the sizes of the clusters', ['3', '5'])
  .option('--requests <count>', 'the length of the outage', '100000')
  .option('--kind <text>', 'only the kinds of requests whose name has this text', '')
  .parse();
const sizes: number[] = command.processedArgs[0].map(Number);
const { requests, kind } = command.opts<{ requests: string; kind: string }>();
if (!sizes.every((nodes) => Number.isInteger(nodes) && nodes >= 3)) command.error('expected at least 3 nodes');
if (!(Number(requests) >= 8000)) command.error('--requests: expected at least 8000');

const rows = [['healthy / early / late', 'nodes', 'bytes logged', 'bytes sent', 'records']];
for (const [name, send] of Object.entries(OUTAGE_KINDS).filter(([name]) => name.includes(kind))) {
  for (const nodes of sizes) {
    const { healthy, early, late } = await countOutageCosts(nodes, send, Number(requests));
    const cell = (unit: keyof OutageCost): string =>
      [healthy, early, late].map((cost) => Math.round(cost[unit]).toLocaleString('en')).join(' / ');
    rows.push([name, String(nodes), cell('loggedBytes'), cell('sentBytes'), cell('records')]);
    process.stderr.write(`${rows.at(-1)?.join('  ')}\n`);
  }
}
process.stdout.write(markdownTable({ rows }));
