import { invariant } from '../../../core/invariant.ts';

/** A member of a lane. */
export interface Placed {
  /** Its index in the lane at the start. It stays when the lane is divided. */
  readonly place: number;
}

/** A value for each member of a lane. The parts of a divided lane can share it, since they have no place in common. */
export class ByPlace<Value> {
  private readonly values: (Value | undefined)[] = [];

  static of<Member extends Placed, Value>(members: readonly Member[], valueFor: (member: Member) => Value) {
    const all = new ByPlace<Value>();
    for (const member of members) all.set(member, valueFor(member));
    return all;
  }

  set({ place }: Placed, value: Value): void {
    this.values[place] = value;
  }

  find({ place }: Placed): Value | undefined {
    return this.values[place];
  }

  get(member: Placed): Value {
    const value = this.find(member);
    invariant(value !== undefined, 'each member of a lane has a value');
    return value;
  }
}

/** The member that stands for all in what they have in common. */
export function firstOf<Member>(lane: readonly Member[]): Member {
  const first = lane[0];
  invariant(first !== undefined, 'a lane has a member');
  return first;
}
