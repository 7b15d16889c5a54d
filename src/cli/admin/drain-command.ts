import { setTimeout } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import type { DrainView } from '../../admin/api.ts';
import { ClientError } from '../../client/client-error.ts';
import { reasonOf } from '../../client/http/reason-of.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { durationMs } from '../option-values.ts';
import { clientOf, nextCommand, remote, type UrlOptions } from '../remote-command.ts';
import { nodeAt, type TargetNode, targetNodes } from '../target-nodes.ts';
import { LiveLines, say } from '../terminal.ts';

interface DrainOptions extends UrlOptions {
  readonly timeout: number;
  readonly cancel?: true;
}

type Progress = Pick<DrainView, 'waitsFor' | 'withoutQuorum'> & { readonly node: string };

const TIMEOUT_MS = 60_000;
const POLL_MS = 500;

export function addDrain(program: Command, exitWith: ExitWith): void {
  remote(program, 'drain', 'prepare a node for a stop: deliver its hints, and transfer its leadership')
    .addOption(new Option('--timeout <duration>', 'how long to wait').argParser(durationMs).default(TIMEOUT_MS, '1m'))
    .option('--cancel', 'cancel the preparation')
    .action(exitWith(drain));
}

async function drain({ timeout, cancel, ...options }: DrainOptions): Promise<number> {
  const nodes = await targetNodes(options);
  if (cancel) {
    const views = await Promise.all(nodes.map((node) => unlessDown(node, clientOf(node.options).endDrain())));
    for (const view of views) if (view !== undefined) say(`${view.node} is no longer draining`);
    return EXIT.ok;
  }
  const cancelling = nextCommand('drain --cancel', options);
  const lines = new LiveLines();
  const endMs = performance.now() + timeout;
  if (nodes.length > 1) {
    // What a process reports depends on which others are draining, so they must have heard from each other.
    await Promise.all(nodes.map(drainNode));
    await setTimeout(POLL_MS);
  }
  let views = await Promise.all(nodes.map(drainNode));
  for (;;) {
    const waiting = views.flatMap(({ node, waitsFor }) => waitsFor.map((reason) => ({ node, reason })));
    const isDone = waiting.length === 0 || performance.now() >= endMs;
    lines.show(isDone ? [] : waiting.map(({ node, reason }) => `${node} waits for ${reason}`));
    if (waiting.length === 0) {
      const name = views.length === 1 ? views[0]?.node : `the machine of ${views[0]?.node}`;
      const withoutQuorum = views.reduce((sum, view) => sum + (view.withoutQuorum ?? 0), 0);
      if (withoutQuorum > 0)
        say(`${withoutQuorum} partitions have too few owners: they have no quorum while ${name} is stopped`);
      say(`${name} has handed over everything: stop it now, or \`${cancelling}\``);
      return EXIT.ok;
    }
    if (isDone) {
      for (const { node, reason } of waiting) say(`${node} still waits for ${reason}`);
      say(`it keeps its hints if you stop it now. If you do not stop it, run \`${cancelling}\``);
      return EXIT.error;
    }
    await setTimeout(POLL_MS);
    views = await Promise.all(nodes.map((node, index) => drainAgain(node, views[index]?.node)));
  }
}

/**
 * A load balancer that keeps each client at one node passes for that node, until the drain fails its health check.
 * Errors: FatalError, if the address no longer leads to the node that is `draining`.
 */
async function drainAgain(target: TargetNode, draining: string | undefined): Promise<Progress> {
  const moved = (node: string, begun: string): FatalError =>
    new FatalError(
      `${target.options.url.node} now leads to ${node}, as a load balancer does. The drain of ${begun} goes on: repeat or cancel it with --node, or the --url of one node`,
    );
  const responder = await nodeAt(target.options);
  if (responder !== undefined && responder !== draining) throw moved(responder, `${draining}`);
  const view = await drainNode(target);
  if (view.node !== draining) throw moved(view.node, `${draining} and ${view.node}`);
  return view;
}

/** Drains one process. One that is down is waited for: it may have hints, and will not be draining once it is back. */
async function drainNode(node: TargetNode): Promise<Progress> {
  const view = await unlessDown(node, clientOf(node.options).drain());
  return view ?? { node: node.id ?? '', waitsFor: ['its restart'] };
}

async function unlessDown({ id }: TargetNode, response: Promise<DrainView>): Promise<DrainView | undefined> {
  try {
    return await response;
  } catch (error) {
    if (id !== undefined && error instanceof ClientError && reasonOf(error.cause) === 'ECONNREFUSED') return undefined;
    throw error;
  }
}
