/** The ways in which a node goes bad. None takes processor time from the healthy nodes. */
import type { LinkDelays } from './peer-links.ts';
import type { FaultName } from './report.ts';
import { FLUSH_DELAY_MS } from './slow-disk.ts';
import type { Needs, Subject } from './subject.ts';
import type { Unavailable } from './unavailable.ts';

type FaultTarget = Pick<Subject, 'disk' | 'links' | 'signal' | 'kill'> & { restart(): Promise<void> };

export interface Fault {
  /** Completes "The bad node ...". */
  readonly title: string;
  readonly needs?: keyof Needs;
  /** The node is down during this fault, or just before it. */
  readonly down?: 'during' | 'before';
  /** Begins the fault now. */
  begin(subject: FaultTarget): EndFault;
}

/** Ends the fault. Resolves to a reason if it turns out that the fault was not made. */
export type EndFault = () => Promise<Unavailable | undefined>;

const LINK_DELAY_MS = 200;
const LOST = Number.POSITIVE_INFINITY;

export const FAULTS: Readonly<Record<FaultName, Fault>> = {
  'slow-disk': {
    title: `takes ${FLUSH_DELAY_MS} ms per flush`,
    needs: 'disk',
    begin({ disk }) {
      if ('reason' in disk) return async () => disk;
      disk.slowDown();
      return async () => (disk.restore() > 0 ? undefined : { reason: 'no flush of the node was delayed' });
    },
  },
  'slow-link': linkFault(`has ${LINK_DELAY_MS} ms of link delay`, {
    toBadMs: LINK_DELAY_MS,
    fromBadMs: LINK_DELAY_MS,
  }),
  'starved-cpu': dutyCycle('runs 5 ms in every 50', 45, 5),
  stutter: dutyCycle('runs 200 ms in every 400', 200, 200),
  'loss-in': linkFault('sends, but cannot receive', { toBadMs: LOST, fromBadMs: 0 }),
  'loss-out': linkFault('receives, but cannot send', { toBadMs: 0, fromBadMs: LOST }),
  freeze: {
    title: 'freezes',
    begin(subject) {
      subject.signal('SIGSTOP');
      return async () => void subject.signal('SIGCONT');
    },
  },
  kill: { title: 'is killed', down: 'during', begin: (subject) => awaited(subject.kill()) },
  return: { title: 'returns after missing writes', down: 'before', begin: (subject) => awaited(subject.restart()) },
};

export function needsOf(names: readonly FaultName[]): Needs {
  const needs = names.map((name) => FAULTS[name].needs);
  return { disk: needs.includes('disk'), links: needs.includes('links') };
}

/** Undefined if the fault can be made. */
export function obstacleTo(name: FaultName, subject: Subject, platform = process.platform): Unavailable | undefined {
  const { needs } = FAULTS[name];
  if (needs !== undefined) return 'reason' in subject[needs] ? subject[needs] : undefined;
  return platform === 'win32' && name !== 'kill'
    ? { reason: 'it needs the signals and priorities of POSIX' }
    : undefined;
}

function linkFault(title: string, delays: LinkDelays): Fault {
  return {
    title,
    needs: 'links',
    begin({ links }) {
      if ('reason' in links) return async () => links;
      links.slowDown(delays);
      return async () => (links.restore() > 0 ? undefined : { reason: 'no message of the node was delayed' });
    },
  };
}

/** Stops and continues the node in turn, as a CPU quota does. Busy loops would starve the healthy nodes too. */
function dutyCycle(title: string, stoppedMs: number, runningMs: number): Fault {
  return {
    title,
    begin(subject) {
      let timer: NodeJS.Timeout;
      const turn = (isStopping: boolean): void => {
        subject.signal(isStopping ? 'SIGSTOP' : 'SIGCONT');
        timer = setTimeout(turn, isStopping ? stoppedMs : runningMs, !isStopping);
      };
      turn(true);
      return async () => {
        clearTimeout(timer);
        subject.signal('SIGCONT');
        return undefined;
      };
    },
  };
}

/** The work runs beside the measurement, and its error is reported afterwards. */
function awaited(work: Promise<void>): EndFault {
  work.catch(() => {});
  return () => work.then(() => undefined);
}
