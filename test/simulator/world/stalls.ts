/** Describes, for a violation, what a cluster is still waiting for. */
import type { Machine } from './machine.ts';

/** The partitions that each node believes to be on their way to other owners. */
export function describeMoves(machines: readonly Machine[]): string {
  const left = machines.map(({ id, node }) => {
    const { ownership = [], target } = node?.membership.view?.state ?? {};
    const moving = ownership.flatMap((partition, index) =>
      (partition.change ?? partition.suspended ?? partition.former) === undefined ? [] : [{ index, ...partition }],
    );
    return { id, moving, target };
  });
  return JSON.stringify(left.filter(({ moving, target }) => moving.length > 0 || target !== undefined));
}

/** Which members do not serve, or do not see the others serve, and why. */
export function describeUnready(members: readonly Machine[]): string {
  return members
    .map((machine) => {
      const unseen = members.filter((other) => !machine.sees(other)).map(({ id }) => id);
      const why = machine.isRunning
        ? (machine.node?.api.notReady() ?? (machine.isLost ? 'catching up, or without its vote' : ''))
        : (machine.diedOf?.message ?? 'not running');
      return unseen.length === 0 && !machine.isLost
        ? ''
        : `${machine.id} does not see ${unseen.join(', ')} serve (${why})`;
    })
    .filter((text) => text !== '')
    .join('; ');
}
