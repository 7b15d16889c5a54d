import type { Mutation } from './mutation.ts';

const CUT_OFF = 'those who own nothing are cut off from the owners again and again, and write';

const LITTLE_ROOM = 'those who own nothing are cut off with little room for hints';
const HINTS_ALONE = 'what owners missed reaches them by hints alone';
const STAND_INS_ONLY =
  'an owner writes with those who stand in for all others, and the power fails when a write was answered';

const AMONG_STAND_INS =
  'those who own nothing write and read among themselves, and the power fails when a value was read';

/** Sloppy quorums: hints, those who keep them, and their delivery. */
export const HINT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'hints are forgotten when a process ends',
    rule: 'durable-hints',
    file: 'replica/hints/hint-store.js',
    find: '        this.load();',
    replace: '',
    checkers: ['remains', 'hints', 'acknowledged writes', 'shown values'],
    seedsMax: 60,
    features: ['keys', 'hosts', 'cut', 'outage'],
  },
  {
    name: 'where there is no room the oldest hints go',
    rule: 'hints-never-expire',
    file: 'replica/hints/hint-store.js',
    find: `            this.rejected++;
            return undefined;`,
    replace: `            for (const [other, { entries }] of [...this.targets])
                for (const [old, { sequence }] of [...entries].slice(0, 2)) this.delivered({ target: other, key: old, sequence, partition: 0, container: EMPTY_CONTAINER });`,
    checkers: ['copies', 'hints', 'acknowledged writes', 'shown values', 'invariant', 'crash'],
    seedsMax: 1,
    scenario: LITTLE_ROOM,
  },
  {
    name: 'hints expire',
    rule: 'hints-never-expire',
    file: 'replica/hints/hint-store.js',
    find: `    totals() {
`,
    replace: `    totals() {
        for (const [target, { entries }] of [...this.targets])
            for (const [key, { createdMs, sequence }] of [...entries])
                if (this.clock.wallMs() - createdMs > 1000) this.delivered({ target, key, sequence, partition: 0, container: EMPTY_CONTAINER });
`,
    checkers: ['copies', 'retirement', 'hints', 'acknowledged writes', 'shown values'],
    seedsMax: 30,
    features: ['keys', 'hosts', 'cut'],
  },
  {
    name: 'a merge overwrites what the hint held',
    rule: 'hints-list-dots',
    file: 'replica/hints/hint-store.js',
    find: 'before === undefined ? writes : mergeHinted(before, writes)',
    replace: 'writes',
    checkers: ['copies', 'retirement', 'hints', 'acknowledged writes', 'shown values'],
    seedsMax: 60,
    features: ['keys', 'hosts', 'cut'],
  },
  {
    name: 'a hint lists only the dots of the last write merged into it',
    rule: 'hints-list-dots',
    file: 'core/causality/hinted-writes.js',
    find: 'dots: union(a.dots, b.dots), container',
    replace: 'dots: b.dots, container',
    checkers: ['copies', 'retirement', 'hints', 'acknowledgements'],
    seedsMax: 60,
    features: ['keys', 'hosts', 'cut'],
  },
  {
    name: 'a fallback fills from what it has ever minted',
    rule: 'hints-list-dots',
    file: 'replica/hints/fallback.js',
    find: 'dot, before, EMPTY_DOTS',
    replace: 'dot, before, dot.counter === 1 ? [] : [{ actor, runs: [1, dot.counter - 1] }]',
    checkers: ['hints', 'acknowledged writes', 'shown values', 'clocks', 'contexts', 'strict quorum'],
    seedsMax: 1,
    scenario: LITTLE_ROOM,
  },
  {
    name: 'a fallback counts as an owner',
    rule: 'fallback-is-no-owner',
    file: 'core/quorum/reply-tally.js',
    find: 'this.fallbacks++;',
    replace: 'this.owners++;',
    checkers: ['quorums', 'strict quorum'],
    seedsMax: 30,
    features: ['keys', 'hosts', 'cut'],
  },
  {
    name: 'a fallback may share its machine with any owner',
    rule: 'fallback-machine-spread',
    file: 'core/ring/fallback-placement.js',
    find: 'this.keepsSpread([...all, { owner, fallback }])',
    replace: 'true',
    checkers: ['copies'],
    seedsMax: 1,
    scenario: 'each of three machines with two nodes is lost with its disks, one after another',
  },
  {
    name: 'a strict write takes fallbacks too',
    rule: 'fallback-is-no-owner',
    file: 'coordinator/routing/request-plan.js',
    find: '!this.isSloppy || missed.length === 0',
    replace: 'missed.length === 0',
    checkers: ['quorums'],
    seedsMax: 30,
    features: ['keys', 'hosts', 'cut'],
  },
  {
    name: 'hints for who was away are never delivered',
    rule: 'durable-hints',
    file: 'repair/hinted-handoff/hinted-handoff.js',
    find: 'target.notBeforeMs = nowMs + START_SPREAD_MS * random.next();',
    replace: 'target.notBeforeMs = Number.POSITIVE_INFINITY;',
    checkers: ['hints'],
    seedsMax: 5,
    features: ['keys', 'hosts', 'cut'],
  },
  {
    name: 'a hint is deleted though its delivery failed',
    rule: 'hint-until-durable',
    file: 'repair/hinted-handoff/hinted-handoff.js',
    find: 'if ((await Promise.all(sent)).some((failure) => failure !== undefined))',
    replace: 'if ((await Promise.all(sent)).length === 0)',
    checkers: ['copies', 'hints', 'acknowledged writes', 'convergence'],
    seedsMax: 1,
    scenario: HINTS_ALONE,
  },
  {
    name: "a hint is deleted before the target's acknowledgement",
    rule: 'hint-until-durable',
    file: 'repair/hinted-handoff/hinted-handoff.js',
    find: 'if ((await Promise.all(sent)).some((failure) => failure !== undefined))',
    replace: 'if (hints.delivered(hint) && (await Promise.all(sent)).some((failure) => failure !== undefined))',
    checkers: ['copies', 'hints', 'acknowledged writes', 'convergence'],
    seedsMax: 1,
    scenario: HINTS_ALONE,
  },
  {
    name: 'a hint is deleted though it has changed since it was sent',
    rule: 'hint-until-durable',
    file: 'replica/hints/hint-store.js',
    find: '|| entry.sequence !== sequence',
    replace: '',
    checkers: ['hints', 'acknowledged writes', 'convergence'],
    seedsMax: 1,
    scenario: 'an owner keeps hints for a key that it writes on and on',
  },
  {
    name: "a delivery adds only the siblings' dots to the clock",
    rule: 'hints-list-dots',
    file: 'repair/hinted-handoff/hinted-handoff.js',
    find: 'const dots of piecesOf(hint.dots)',
    replace: 'const dots of [[]]',
    checkers: ['copies', 'hints', 'convergence'],
    seedsMax: 1,
    scenario: HINTS_ALONE,
  },
  {
    name: "a fallback's counter goes with the hint",
    rule: 'hints-list-dots',
    file: 'replica/hints/fallback.js',
    find: 'const dot = this.nextDot(partition, actor);',
    replace: `this.storedCounter = () => undefined;
        if (hints.mergedHint(key) === undefined) replicas.of(partition).ownDots.lastOutsideClock = undefined;
        const dot = this.nextDot(partition, actor);`,
    checkers: ['minting', 'crash', 'clocks', 'acknowledged writes'],
    seedsMax: 1,
    scenario: CUT_OFF,
  },
  {
    name: 'a hint is acknowledged before its flush',
    rule: 'ack-after-flush',
    file: 'replica/hints/hint-messages.js',
    find: 'const flush = sequence === 0 ? undefined : store.durable(sequence, replicas.ownership.durability(hint.epoch));',
    replace: 'const flush = undefined;',
    checkers: ['copies', 'acknowledged writes', 'hints'],
    seedsMax: 1,
    scenario: STAND_INS_ONLY,
  },
  {
    name: 'an owner that did not acknowledge a write in time gets no hint',
    rule: 'hint-for-slow-owner',
    file: 'coordinator/write/replication-machine.js',
    find: 'if (unserved.length === 0)',
    replace: 'if (true)',
    checkers: ['hints', 'convergence'],
    seedsMax: 1,
    scenario: HINTS_ALONE,
  },
  {
    name: 'a fallback shows what its hints hold before their flush',
    rule: 'reply-after-flush',
    file: 'replica/hints/hint-messages.js',
    find: 'if (hint !== undefined && hint.sequence !== 0)',
    replace: 'if (false)',
    checkers: ['shown values', 'acknowledged writes'],
    seedsMax: 1,
    scenario: AMONG_STAND_INS,
  },
  {
    name: 'a fallback that coordinates a read takes its own hints before their flush',
    rule: 'reply-after-flush',
    file: 'coordinator/read/read-channels.js',
    find: 'if (sequence === 0)',
    replace: 'if (true)',
    checkers: ['shown values', 'acknowledged writes'],
    seedsMax: 1,
    scenario: AMONG_STAND_INS,
  },
];
