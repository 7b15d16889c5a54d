import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { nodeId } from '../../core/ids.ts';
import type { Logger } from '../contracts/ports.ts';
import { LINES_MAX, type LogLevel, limitedLogger, pinoLogger } from './pino-logger.ts';

describe('pinoLogger', () => {
  it('writes one JSON object per line, with level, time, node and message', () => {
    const { log, lines } = logger('info');
    log.info({ partition: 7 }, 'transfer done');
    expect(lines()).toEqual([
      {
        level: 'info',
        time: expect.stringMatching(/^\d{4}-\d\d-\d\dT.*Z$/),
        node: 'n1',
        partition: 7,
        msg: 'transfer done',
      },
    ]);
  });

  it('knows four levels and leaves out those below its own', () => {
    const { log, lines } = logger('warn');
    log.debug({}, 'a');
    log.info({}, 'b');
    log.warn({}, 'c');
    log.error({}, 'd');
    expect(lines().map(({ level, msg }) => [level, msg])).toEqual([
      ['warn', 'c'],
      ['error', 'd'],
    ]);
  });

  it('writes an error out with its stack', () => {
    const { log, lines } = logger('info');
    log.error({ err: new Error('no space left') }, 'flush failed');
    expect(lines()[0]).toMatchObject({ err: { message: 'no space left', stack: expect.stringContaining('Error') } });
  });

  it.each(['process.exit(3)', 'throw new Error("boom")'])(
    'loses nothing logged before %s, and keeps to stderr',
    (end) => {
      const { stdout, stderr } = runToEnd(end);
      const numbers = stderr
        .split('\n')
        .flatMap((line) => (line.startsWith('{"level"') ? [JSON.parse(line).number] : []));
      expect(numbers).toEqual(Array.from({ length: 500 }, (_, index) => index));
      expect(stdout).toBe('');
    },
  );
});

function logger(level: LogLevel): { log: ReturnType<typeof pinoLogger>; lines: () => Record<string, unknown>[] } {
  const written: string[] = [];
  const log = pinoLogger(nodeId('n1'), level, { write: (line) => written.push(line) });
  return { log, lines: () => written.map((line) => JSON.parse(line)) };
}

/** A process that logs 500 lines to its stderr and exits immediately. */
function runToEnd(end: string): { stdout: string; stderr: string } {
  const script = `
    const { pinoLogger } = await import('./dist/src/platform/system/pino-logger.js');
    const log = pinoLogger('n1', 'info');
    for (let number = 0; number < 500; number++) log.info({ number }, 'x'.repeat(200));
    ${end};`;
  const root = fileURLToPath(new URL('../../..', import.meta.url));
  return spawnSync(process.execPath, ['--input-type=module', '-e', script], { cwd: root, encoding: 'utf8' });
}

function log() {
  const lines: (readonly [string, object, string])[] = [];
  const take = (level: string) => (fields: object, message: string) => void lines.push([level, fields, message]);
  const inner: Logger = { debug: take('debug'), info: take('info'), warn: take('warn'), error: take('error') };
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  return { lines, clock, limited: limitedLogger(inner, clock) };
}

describe('a log line that repeats', () => {
  it('is written some times a minute, and then with the number of those left out', () => {
    const { lines, clock, limited } = log();
    for (let i = 0; i < 1000; i++) limited.warn({ i }, 'again');
    expect(lines).toEqual(Array.from({ length: LINES_MAX }, (_, i) => ['warn', { i }, 'again']));
    clock.nowMs = 60_000;
    limited.warn({ i: 1000 }, 'again');
    expect(lines.at(-1)).toEqual(['warn', { i: 1000, unlogged: 1000 - LINES_MAX }, 'again']);
    clock.nowMs = 120_000;
    limited.warn({ i: 1001 }, 'again');
    expect(lines.at(-1)).toEqual(['warn', { i: 1001 }, 'again']);
  });

  it('keeps back neither other messages nor the same one about another peer', () => {
    const { lines, limited } = log();
    for (let i = 0; i < 100; i++) limited.info({ peer: 'n1' }, 'lost');
    limited.info({ peer: 'n2' }, 'lost');
    limited.error({ peer: 'n1' }, 'found');
    expect(lines.slice(LINES_MAX)).toEqual([
      ['info', { peer: 'n2' }, 'lost'],
      ['error', { peer: 'n1' }, 'found'],
    ]);
  });

  it('is told from so many others that their number stays bounded', () => {
    const { lines, limited } = log();
    for (let i = 0; i < 5000; i++) limited.info({}, `message ${i}`);
    expect(lines).toHaveLength(5000);
  });
});
