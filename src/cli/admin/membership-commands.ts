/** Membership and ownership changes. They are staged, reviewed as a plan, and applied together. */

import { setTimeout } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import type { PlanView } from '../../admin/api.ts';
import type { ClusterChange } from '../../client/admin/cluster-admin.ts';
import { changesNamed } from '../../client/admin/named-changes.ts';
import { ClientError, hasCode } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { count, countOrNone } from '../option-values.ts';
import { clientOf, nextCommand, remote, show, type UrlOptions } from '../remote-command.ts';
import { print, say } from '../terminal.ts';
import { describeChange, describePlan, headlineOf } from './plan-text.ts';

interface ApplyOptions extends UrlOptions {
  readonly acceptQuorumLoss?: true;
}

interface ChangeOptions extends ApplyOptions {
  readonly yes?: true;
  readonly discard?: true;
}

type ReplaceOptions = ChangeOptions & { readonly dead: string; readonly with: string };

const ACCEPT = ['--accept-quorum-loss', 'apply even if partitions temporarily lose quorum'] as const;

export function addMembershipCommands(program: Command, exitWith: ExitWith): void {
  const changing = (name: string, description: string): Command =>
    remote(program, name, description)
      .option('--yes', 'apply immediately, unless other changes are staged')
      .option(...ACCEPT)
      .addOption(new Option('--discard', 'unstage this change').conflicts('yes'));
  changing('join', 'admit a waiting node, or cancel the `leave` of a member')
    .argument('<id>')
    .action(exitWith((id: string, options: ChangeOptions) => stage({ kind: 'join', id }, options)));
  changing('leave', 'decommission a member after moving its data')
    .argument('<id>')
    .action(exitWith((id: string, options: ChangeOptions) => stage({ kind: 'leave', id }, options)));
  changing('replace', 'replace a lost member with another node')
    .requiredOption('--dead <id>', 'the lost member')
    .requiredOption('--with <id>', 'a waiting node, or another member')
    .action(
      exitWith((options: ReplaceOptions) =>
        stage({ kind: 'replace', dead: options.dead, with: options.with }, options),
      ),
    );
  changing('weight', "set a member's share of the partitions, relative to the others'")
    .argument('<id>')
    .argument('<weight>', 'from 0 to 1000; with 0 it holds no data', countOrNone)
    .action(
      exitWith((id: string, weight: number, options: ChangeOptions) => stage({ kind: 'weight', id, weight }, options)),
    );
  changing('zone', 'set the location of a member: the copies of a partition are spread over zones')
    .argument('<id>')
    .argument('<zone>')
    .action(exitWith((id: string, zone: string, options: ChangeOptions) => stage({ kind: 'zone', id, zone }, options)));
  changing('replication', 'change how many owners each partition has')
    .requiredOption('--n <count>', 'owners of each partition', count)
    .action(
      exitWith((options: ChangeOptions & { n: number }) => stage({ kind: 'replication', n: options.n }, options)),
    );
  remote(
    program,
    'plan',
    'show what the staged changes would move or, without any, which copies could be spread better',
  )
    .option('--discard', 'discard the staged changes')
    .option('--json', "print the server's JSON response")
    .action(exitWith(plan));
  remote(program, 'apply', 'start what `plan` shows, and return when the cluster has agreed')
    .option('--epoch <epoch>', 'the epoch that `plan` printed: refused if the cluster has changed since', count)
    .option(...ACCEPT)
    .action(exitWith(apply));
}

async function stage(change: ClusterChange, options: ChangeOptions): Promise<number> {
  const client = clientOf(options);
  if (options.discard) {
    // Staging does not alter node states, so these are the changes that were staged.
    for (const one of changesNamed(change, (await client.cluster()).members)) {
      await client.discard(one);
      say(`no longer staged: ${describeChange(one)}`);
    }
    return EXIT.ok;
  }
  if (options.yes) return stageAndApply(client, change, options);
  await stageOnceKnown(client, change);
  const view = await client.plan();
  await showHeadline(view);
  const plan = `\`${nextCommand('plan', options)}\` shows every copy that would move`;
  say(canApply(view) ? `${plan}, \`${nextCommand(`apply${acceptance(view)}`, options)}\` begins` : plan);
  return EXIT.ok;
}

const INTRODUCTION_MS_MAX = 30_000;
const RETRY_MS = 500;

/** Returns what was staged. Retries briefly: a node that has just started may not have introduced itself yet. */
async function stageOnceKnown(client: QuorateClient, change: ClusterChange): Promise<readonly ClusterChange[]> {
  const newcomer = change.kind === 'join' ? change.id : change.kind === 'replace' ? change.with : undefined;
  const startMs = performance.now();
  for (let tries = 1; ; tries++) {
    // Read before the attempt, because the node may introduce itself right after a refusal.
    const { members } = await client.cluster();
    const isAwaited = newcomer !== undefined && !members.some(({ id }) => id === newcomer);
    try {
      const changes = changesNamed(change, members);
      for (const one of changes) await client.stage(one);
      return changes;
    } catch (error) {
      if (!isAwaited || !hasCode(error, 'bad-body') || performance.now() - startMs > INTRODUCTION_MS_MAX) throw error;
      if (tries === 1) {
        const others = members.filter(({ state }) => state === 'waiting').map(({ id }) => id);
        const known = others.length === 0 ? '' : ` (${others.join(', ')} ${others.length === 1 ? 'has' : 'have'})`;
        const limit = `${INTRODUCTION_MS_MAX / 1000} s at most`;
        say(`${newcomer} has not asked to join yet${known}: waiting for it, ${limit}`);
      }
      await setTimeout(RETRY_MS);
    }
  }
}

/** Applies the change immediately. Rejects if others are staged, since they may not be ready to be applied. */
async function stageAndApply(client: QuorateClient, change: ClusterChange, options: ApplyOptions): Promise<number> {
  const { staged = [], members } = await client.cluster();
  const own = changesNamed(change, members).map(describeChange);
  const others = staged.map(describeChange).filter((other) => !own.includes(other));
  if (others.length > 0) {
    say(`nothing was done, because other changes are staged: ${others.join('; ')}`);
    say(`without --yes yours is added to them; \`${nextCommand('plan --discard', options)}\` drops them`);
    return EXIT.error;
  }
  const { length } = await stageOnceKnown(client, change);
  const view = await applyPlan(client, undefined, options.acceptQuorumLoss).catch(async (error: unknown) => {
    if (!(error instanceof ClientError)) throw error;
    const isWithdrawn = error.code === 'conflict' && (await withdraw(client, length));
    say(isWithdrawn ? 'nothing was changed' : stateAfter(error, options));
    throw error;
  });
  return showApplied(view, options);
}

/** A look at the plan would prove nothing after an unknown outcome: the cluster can still commit the request later. */
function stateAfter({ outcome }: ClientError, options: UrlOptions): string {
  const command = (name: string): string => `\`${nextCommand(name, options)}\``;
  return outcome === 'unknown'
    ? `cannot tell whether the change was applied: ${command('status')} shows it once it has begun, and ${command('plan')} while it is staged`
    : `this command has not applied the change, which may still be staged: ${command('plan --discard')} drops it`;
}

/**
 * Discards a rejected change, which would block the next one. Keeps it if other changes have been staged meanwhile.
 * Returns whether it is known to be discarded.
 */
async function withdraw(client: QuorateClient, staged: number): Promise<boolean> {
  try {
    const { changes } = await client.plan();
    if (changes.length === staged) await client.discard();
    return changes.length === staged;
  } catch {
    return false;
  }
}

async function plan(options: UrlOptions & { readonly discard?: true }): Promise<number> {
  const client = clientOf(options);
  if (options.discard) {
    await client.discard();
    say('no changes are staged any more');
    return EXIT.ok;
  }
  const view = await client.plan();
  const code = await show(view, options.json, describePlan);
  if (options.json) return code;
  sayWarnings(view);
  if (canApply(view)) say(`to begin: ${nextCommand(`apply --epoch ${view.epoch}${acceptance(view)}`, options)}`);
  return code;
}

async function apply(options: ApplyOptions & { readonly epoch?: number }): Promise<number> {
  return showApplied(await applyPlan(clientOf(options), options.epoch, options.acceptQuorumLoss), options);
}

async function showApplied(view: PlanView, options: UrlOptions): Promise<number> {
  await showHeadline(view, 'applied');
  say(`begun: \`${nextCommand('status --wait', options)}\` shows the progress, and returns when all is in place`);
  return EXIT.ok;
}

const TRIES_MAX = 10;

/** Applies the plan. Without an epoch, the cluster may change meanwhile, as long as the same changes are staged. */
async function applyPlan(client: QuorateClient, epoch: number | undefined, acceptQuorumLoss?: true): Promise<PlanView> {
  const accepted = acceptQuorumLoss === undefined ? {} : { acceptQuorumLoss };
  let view = await client.plan();
  for (let tries = 1; ; tries++) {
    try {
      await client.apply(epoch ?? view.epoch, accepted);
      return view;
    } catch (error) {
      if (!hasCode(error, 'conflict') || epoch !== undefined || tries === TRIES_MAX) throw error;
      const next = await client.plan();
      const isSame = JSON.stringify(next.changes) === JSON.stringify(view.changes);
      if (next.epoch === view.epoch || !isSame) throw error;
      view = next;
    }
  }
}

const acceptance = ({ warnings }: PlanView): string =>
  warnings.some(({ code }) => code === 'quorum-loss') ? ` ${ACCEPT[0]}` : '';

const canApply = ({ changes, moves, warnings }: PlanView): boolean =>
  changes.length + moves.length > 0 && !warnings.some(({ prevents }) => prevents);

async function showHeadline(view: PlanView, label?: 'applied'): Promise<void> {
  await print(headlineOf(view, label));
  sayWarnings(view);
}

function sayWarnings({ warnings }: PlanView): void {
  for (const { detail, prevents } of warnings) say(`${prevents ? 'cannot be applied' : 'warning'}: ${detail}`);
}
