/** Draws what happens to each key before, within and after the window of an undo. */
import { seededRandom } from '../../../support/rpc-ports.ts';
import { ACTIONS, type Action, type Situation, typesIn } from './actions.ts';
import { type Way, waysOf } from './clients.ts';
import { type Bucket, type Expiry, isEmpty, type KeyState, lasting, type Type, ttlOf } from './key-state.ts';

export const PHASES = ['before', 'within', 'after'] as const;
export type Phase = (typeof PHASES)[number];

export interface Step extends Action {
  readonly name: string;
  readonly way: Way;
  /** The place of the node that gets it. */
  readonly node: number;
}

export interface Story {
  readonly bucket: Bucket;
  readonly key: string;
  readonly steps: Readonly<Record<Phase, readonly Step[]>>;
  /** At the end of each phase. */
  readonly states: Readonly<Record<Phase, KeyState>>;
}

/** The first ends shortly before the moment that follows its phase, and the second usually after it. */
export const [BRIEF_TTL_S, LONGER_TTL_S] = [1, 8];
const FAR_MS = Date.UTC(2200, 0);

export class StoryDraw {
  private readonly random;
  private readonly uses = new Map<string, number>();
  private numbers = 0;

  constructor(seed: number) {
    this.random = seededRandom(seed);
  }

  story(bucket: Bucket, key: string): Story {
    const usual = this.oneOf(typesIn(bucket));
    let state: KeyState = [];
    const phase = (count: number, choose: (steps: readonly Step[], state: KeyState) => Step) => {
      const steps: Step[] = [];
      state = lasting(state);
      // After a `ttl`, the state would depend on how long the next step takes.
      while (steps.length < count && state.every((value) => ttlOf(value) === undefined)) {
        const type = this.random.next() < 0.85 ? usual : this.oneOf(typesIn(bucket));
        const step = choose(this.possible(bucket, state, type), state);
        steps.push(step);
        state = step.after ?? state;
      }
      return { steps, state };
    };
    const before = phase(this.oneOf([0, 1, 2, 2, 3, 3]), (steps) => this.mostly(steps, (after) => after.length > 0));
    const within = phase(this.oneOf([0, 1, 1, 1, 1, 2, 2, 3]), (steps) => {
      const deletes = state.length > 0 && this.random.next() < 0.4;
      return this.mostly(steps, (after) => (after.length === 0) === deletes);
    });
    const after = phase(this.oneOf([0, 1, 1, 1, 1, 1, 2]), (steps) => this.rarest(steps, bucket, state));
    return {
      bucket,
      key,
      steps: { before: before.steps, within: within.steps, after: after.steps },
      states: { before: before.state, within: within.state, after: after.state },
    };
  }

  private possible(bucket: Bucket, state: KeyState, newType: Type): readonly Step[] {
    const number = ++this.numbers;
    const expiries: Expiry[] = [
      { atMs: FAR_MS + number },
      { atMs: FAR_MS + number },
      { ttlS: BRIEF_TTL_S },
      { ttlS: LONGER_TTL_S },
    ];
    const situation: Situation = {
      bucket,
      state,
      type: state[0]?.type ?? newType,
      value: state.find((value) => !isEmpty(value)),
      number,
      member: this.oneOf(['a', 'b', 'c']),
      expiry: this.random.next() < 0.4 ? this.oneOf(expiries) : undefined,
    };
    const node = this.oneOf([0, 1, 2]);
    return Object.entries(ACTIONS).flatMap(([name, actionOf]) => {
      const action = actionOf(situation);
      if (!action) return [];
      return waysOf(action.call, bucket).map(({ way, isDiscarded }) => ({
        ...(isDiscarded ? { call: action.call } : action),
        name,
        way,
        node,
      }));
    });
  }

  /** Usually a write with a wanted result. */
  private mostly(steps: readonly Step[], isWanted: (after: KeyState) => boolean): Step {
    const wanted = steps.filter(({ after }) => after !== undefined && isWanted(after));
    return this.oneOf(wanted.length > 0 && this.random.next() < 0.85 ? wanted : steps);
  }

  /** What follows the window decides the outcome. So each action is to get its turn in each way, and on missing keys too. */
  private rarest(steps: readonly Step[], bucket: Bucket, state: KeyState): Step {
    const namesOf = ({ name, way }: Step): readonly string[] => {
      const action = `${bucket} ${name} ${state.every(isEmpty)}`;
      return [action, `${action} ${way}`];
    };
    const usesOf = (step: Step): number => namesOf(step).reduce((sum, name) => sum + (this.uses.get(name) ?? 0), 0);
    const least = Math.min(...steps.map(usesOf));
    const step = this.oneOf(steps.filter((one) => usesOf(one) === least));
    for (const name of namesOf(step)) this.uses.set(name, (this.uses.get(name) ?? 0) + 1);
    return step;
  }

  private oneOf<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.random.next() * items.length)] as Item;
  }
}

export function describeStory({ bucket, key, steps }: Story): string {
  const describe = ({ name, way, call }: Step): string => {
    const { kind, ...sent } = call;
    return `${name} by ${way} ${JSON.stringify(Object.values(sent).flat()).replaceAll('"', '').slice(0, 120)}`;
  };
  return `${bucket}/${key}. ${PHASES.map((phase) => `${phase}: ${steps[phase].map(describe).join(', ') || '-'}`).join('. ')}`;
}
