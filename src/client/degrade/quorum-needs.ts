import type { Reach } from './node-views.ts';

/** The nodes that count for a quorum, from most to fewest: with fallbacks; without; and for `local_quorum`. */
const SCOPES = ['members', 'owners', 'near owners'] as const;
type Scope = (typeof SCOPES)[number];

/** What a quorum needs, as far as the nodes that have missed it have shown. */
interface Need {
  readonly required: number;
  readonly scope: Scope;
}

/** The quorum of one call. */
export interface AskedQuorum {
  /** Equal for calls whose quorums are equal, whatever their keys. */
  readonly name: string;
  /** The call itself asks for `local_quorum`. */
  readonly isLocal: boolean;
  /** The owners of its key. Undefined if they are not known. */
  owners(): Promise<readonly string[] | undefined>;
}

const NEEDS_MAX = 1024;

/**
 * Predicts which nodes would miss a quorum. The client cannot read the properties of buckets, so it learns each quorum
 * from its errors. A prediction errs towards asking the node: it takes the widest scope that explains them.
 */
export class QuorumNeeds {
  private readonly needs = new Map<string, Need & { readonly mayLower: boolean }>();

  /** Records that a node with this reach has had fewer than `required` replies. `mayLower`: the bucket is not linearizable. */
  async learn(quorum: AskedQuorum, reach: Reach, required: number, mayLower: boolean): Promise<void> {
    const name = nameAt(quorum, reach);
    let scope = this.needs.get(name)?.scope ?? 'members';
    for (const one of SCOPES.slice(SCOPES.indexOf(scope), mayBeLocal(quorum, reach) ? undefined : -1)) {
      if (!(await lacks(quorum, reach, { required, scope: one }))) continue;
      scope = one;
      break;
    }
    if (this.needs.size >= NEEDS_MAX) this.clear();
    this.needs.set(name, { required, scope, mayLower });
  }

  mayLower(quorum: AskedQuorum, reach: Reach): boolean {
    return this.needs.get(nameAt(quorum, reach))?.mayLower ?? false;
  }

  knows(quorum: AskedQuorum, reach: Reach): boolean {
    return this.needs.has(nameAt(quorum, reach));
  }

  /** Whether a node with this reach is known to miss the quorum. */
  async isMissed(quorum: AskedQuorum, reach: Reach): Promise<boolean> {
    const need = this.needs.get(nameAt(quorum, reach));
    return need !== undefined && lacks(quorum, reach, need);
  }

  clear(): void {
    this.needs.clear();
  }
}

async function lacks(quorum: AskedQuorum, { up, near }: Reach, { required, scope }: Need): Promise<boolean> {
  if (scope === 'members' || up.length < required) return up.length < required;
  const counted = (await quorum.owners())?.filter((id) => scope === 'owners' || near.includes(id)) ?? [];
  // A scope that is too small even while all nodes are up cannot be that of the quorum.
  return counted.length >= required && counted.filter((id) => up.includes(id)).length < required;
}

const mayBeLocal = ({ isLocal }: AskedQuorum, { hasLocalQuorums }: Reach): boolean => isLocal || hasLocalQuorums;

/** The bucket may have other properties in another epoch, and `local_quorum` another size in another zone. */
const nameAt = (quorum: AskedQuorum, reach: Reach): string =>
  JSON.stringify([quorum.name, reach.epoch, mayBeLocal(quorum, reach) ? reach.near : []]);
