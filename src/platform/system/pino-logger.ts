import { type DestinationStream, pino, stdTimeFunctions } from 'pino';
import type { NodeId } from '../../core/ids.ts';
import type { Clock, Logger } from '../contracts/ports.ts';
import { LogOutput } from './log-output.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** One JSON object per line: `level`, `time` (ISO 8601), `node`, `msg`, and `err` with its stack trace. */
export function pinoLogger(node: NodeId, level: LogLevel, to: DestinationStream = new LogOutput()): Logger {
  const options = {
    base: { node },
    level,
    timestamp: stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
  };
  const log = pino(options, to);
  return {
    debug: (fields, message) => log.debug(fields, message),
    info: (fields, message) => log.info(fields, message),
    warn: (fields, message) => log.warn(fields, message),
    error: (fields, message) => log.error(fields, message),
  };
}

/** The maximum number of lines per minute with the same message about the same peer. */
export const LINES_MAX = 10;
const WINDOW_MS = 60_000;
/** The maximum number of distinct messages and peers that are counted. Beyond it, all counts are reset. */
const KINDS_MAX = 1000;

interface Window {
  readonly sinceMs: number;
  lines: number;
}

/**
 * A rate limiter which keeps a repeated line from filling the log, and then the disk. All of a node's lines pass
 * through it, so callers need no limits of their own. The first line after a pause has the number of suppressed ones in
 * `unlogged`. Debug lines are not limited.
 */
export function limitedLogger(inner: Logger, clock: Pick<Clock, 'monotonicMs'>): Logger {
  const windows = new Map<string, Window>();
  const limited =
    (level: 'info' | 'warn' | 'error') =>
    (fields: object, message: string): void => {
      const nowMs = clock.monotonicMs();
      const kind = 'peer' in fields ? `${message} ${fields.peer}` : message;
      const last = windows.get(kind);
      if (last !== undefined && nowMs - last.sinceMs < WINDOW_MS) {
        if (last.lines < LINES_MAX) inner[level](fields, message);
        last.lines++;
        return;
      }
      if (windows.size >= KINDS_MAX) windows.clear();
      windows.set(kind, { sinceMs: nowMs, lines: 1 });
      const unlogged = (last?.lines ?? 0) - LINES_MAX;
      inner[level](unlogged > 0 ? { ...fields, unlogged } : fields, message);
    };
  return { ...inner, info: limited('info'), warn: limited('warn'), error: limited('error') };
}
