import type { Command } from 'commander';
import type { CatchUpView } from '../admin/api.ts';
import { ClientError } from '../client/client-error.ts';
import { nodesNamed } from '../core/cluster/processes.ts';
import { formatList } from '../core/lists.ts';
import { EXIT, type ExitWith } from './exit-codes.ts';
import { clientOf, remote, show, type UrlOptions } from './remote-command.ts';
import { type TargetNode, targetNodes } from './target-nodes.ts';
import { say, table } from './terminal.ts';

interface CatchUpOptions extends UrlOptions {
  readonly except?: string;
}

export function addCatchUp(program: Command, exitWith: ExitWith): void {
  remote(program, 'catch-up', 'list the partitions that a node must resync before it serves them again')
    .option(
      '--except <id>',
      'stop waiting for this owner, which will never return: reads may miss writes that only it has',
    )
    .option('--json', "print the server's JSON response")
    .action(exitWith(catchUp));
}

async function catchUp({ except, ...options }: CatchUpOptions): Promise<number> {
  const nodes = await targetNodes(options);
  if (except !== undefined) await stopWaiting(nodes, except);
  for (const node of nodes) await show(await clientOf(node.options).catchUp(), options.json, describe);
  return EXIT.ok;
}

/** Tells each node to stop waiting for the processes of `name`. Only some may wait, so it fails only if all reject. */
async function stopWaiting(nodes: readonly TargetNode[], name: string): Promise<void> {
  const rejections: ClientError[] = [];
  let isAccepted = false;
  for (const node of nodes) {
    const client = clientOf(node.options);
    const named = nodesNamed((await client.cluster()).members, name).filter(({ state }) => state !== 'waiting');
    // The node reports an unknown name.
    for (const owner of named.length === 0 ? [name] : named.map(({ id }) => id)) {
      try {
        const view = await client.except(owner);
        say(`reads may now miss writes that only ${owner} holds besides ${view.node}`);
        isAccepted = true;
      } catch (error) {
        if (!(error instanceof ClientError) || error.code !== 'conflict') throw error;
        rejections.push(error);
      }
    }
  }
  if (!isAccepted) throw rejections[0];
}

function describe({ node, partitions, repairs = [], excepted }: CatchUpView): string {
  if (partitions.length === 0) return `${node} serves all its partitions\n`;
  const rows = partitions.map(({ partition, waitsFor }) => [partition, waitsFor.join(' ')]);
  const facts = table([['excepted', excepted.join(' ') || 'nobody']]);
  return `${node} catches up\n${facts}\n${table([['PARTITION', 'WAITS FOR'], ...rows])}${repairs.map(adviceOn).join('')}`;
}

function adviceOn({ node, waitsFor }: NonNullable<CatchUpView['repairs']>[number]): string {
  const advice = waitsFor.map(
    (id) => `Start ${id}. If it is lost for good, replace it: \`quorate replace --dead ${id} --with ID\`\n`,
  );
  return `\n${node} must first repair damaged records, and waits for ${formatList(waitsFor)}, which may have copies of them.\n${advice.join('')}`;
}
