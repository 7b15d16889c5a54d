import type { Feature } from '../planning/swarm.ts';

/** A product broken on purpose, in one place: data, so that the product itself needs no hooks. */
export type Mutation = SimulatedMutation | TestedMutation;

interface Breakage {
  /** What is broken, as one would say it. */
  readonly name: string;
  /** The rule that it breaks: see docs/inside/rules.md. */
  readonly rule: string;
  /** The compiled file, below `dist/src`. */
  readonly file: string;
  /** Occurs there exactly once. */
  readonly find: string;
  readonly replace: string;
}

/** A mutation that an ordinary test finds. */
export interface TestedMutation extends Breakage {
  /** The test file, from the root of the repository. */
  readonly test: string;
}

/** A mutation that a checker of the simulator finds. */
export interface SimulatedMutation extends Breakage {
  /** The checkers that may be the first to find it. */
  readonly checkers: readonly string[];
  /** It is found within the seeds from 1 to this one. */
  readonly seedsMax: number;
  /** What the seeds switch on in any case, as `--with` does; all else is random. Default: `keys`. */
  readonly features?: readonly Feature[];
  /** What seeds draw in place of ordinary plans. */
  readonly among?:
    | 'dense plans'
    | 'retry plans'
    | 'bad-node plans'
    | 'rollback plans'
    | 'transaction plans'
    | 'raft schedules'
    | 'paxos schedules';
  /** Run this schedule of `scenarios.ts` instead of seeds: what it takes is too rare for chance. */
  readonly scenario?: string;
}

export const isSimulated = (mutation: Mutation): mutation is SimulatedMutation => !('test' in mutation);

/**
 * The broken text. Local names may have changed: if the text to be found is not there, the only place that reads the same but for these is taken. Fails when
 * there is none, or more than one: a mutation that no longer bites must not pass for one that is caught.
 */
export function mutated(text: string, { name, file, find, replace }: Mutation): string {
  const places = text.split(find).length - 1;
  const found = places === 0 ? renamed(text, find) : [];
  if (places + found.length !== 1)
    throw new Error(`mutation "${name}": its text occurs ${places + found.length} times in ${file}, expected once`);
  const [place] = found;
  const broken =
    place === undefined
      ? text.replace(find, () => replace)
      : text.slice(0, place.start) + withNames(replace, place.names) + text.slice(place.end);
  if (broken === text) throw new Error(`mutation "${name}" changes nothing`);
  return broken;
}

interface Place {
  readonly start: number;
  readonly end: number;
  /** What the names in the mutation are called here. */
  readonly names: ReadonlyMap<string, string>;
}

/** A name that no dot precedes and that is not called: variables and parameters, as well as words of the language, which match themselves. */
const LOCAL = /(?<![.\w$'"])[a-z_$][\w$]*(?![\w$]|\()/g;
const WORDS = new Set(
  'await break case catch class const continue default delete do else false finally for function if in instanceof let new null of return super switch this throw true try typeof undefined void while yield'.split(
    ' ',
  ),
);

function renamed(text: string, find: string): readonly Place[] {
  const locals: string[] = [];
  let pattern = '';
  let end = 0;
  for (const { 0: name, index } of find.matchAll(LOCAL)) {
    if (WORDS.has(name)) continue;
    const known = locals.indexOf(name) + 1;
    pattern += `${literally(find.slice(end, index))}${known === 0 ? '(?<![.\\w$])([\\w$]+)' : `\\${known}(?![\\w$])`}`;
    if (known === 0) locals.push(name);
    end = index + name.length;
  }
  const places = text.matchAll(new RegExp(pattern + literally(find.slice(end)), 'g'));
  return Array.from(places, ({ 0: all, index, ...found }) => ({
    start: index,
    end: index + all.length,
    names: new Map(locals.map((name, i) => [name, found[i + 1] ?? name])),
  }));
}

const withNames = (replace: string, names: ReadonlyMap<string, string>): string =>
  replace.replace(LOCAL, (name) => names.get(name) ?? name);

const literally = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
