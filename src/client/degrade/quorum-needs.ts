import type { Reach } from './node-views.ts';

/** What a quorum needs, as far as a node that has missed it has shown. */
interface Need {
  readonly required: number;
  /** Fallbacks do not count: that node saw enough members, but too few owners. */
  readonly isStrict: boolean;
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
 * from an error. A prediction errs towards asking the node: any member that is up passes for a fallback.
 */
export class QuorumNeeds {
  private readonly needs = new Map<string, Need>();

  /** Records that a node with this reach has had fewer than `required` replies. */
  async learn(quorum: AskedQuorum, reach: Reach, required: number): Promise<void> {
    const isStrict = reach.up.length >= required && (await lacksOwners(quorum, reach, required));
    const name = nameAt(quorum, reach);
    if (this.needs.size >= NEEDS_MAX) this.needs.clear();
    this.needs.set(name, { required, isStrict: isStrict || this.needs.get(name)?.isStrict === true });
  }

  /** Whether a node with this reach would miss the quorum. Undefined if no node has missed it yet. */
  async isMissed(quorum: AskedQuorum, reach: Reach): Promise<boolean | undefined> {
    const need = this.needs.get(nameAt(quorum, reach));
    if (need === undefined) return undefined;
    return reach.up.length < need.required || (need.isStrict && lacksOwners(quorum, reach, need.required));
  }
}

async function lacksOwners(quorum: AskedQuorum, { up }: Reach, required: number): Promise<boolean> {
  const owners = await quorum.owners();
  return owners !== undefined && owners.filter((id) => up.includes(id)).length < required;
}

/** The bucket may have other properties in another epoch, and `local_quorum` another size in another zone. */
const nameAt = ({ name, isLocal }: AskedQuorum, { epoch, zone, hasLocalQuorums }: Reach): string =>
  JSON.stringify([name, epoch, isLocal || hasLocalQuorums ? zone : '']);
