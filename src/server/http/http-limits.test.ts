import { expect, test } from 'vitest';
import { parseConfig } from '../../platform/config/load-config.ts';
import { configuredLimits, type HttpLimits } from './http-limits.ts';

function limits(openFilesMax: number, settings = '', heapBytesMax = Number.POSITIVE_INFINITY): HttpLimits {
  const nodes = 'nodes: [{ id: n1, host: 127.0.0.1, http: 8081, rpc: 9081, data: d }]';
  const parsed = parseConfig(`cluster: c\nreplication: { n: 1 }\n${nodes}\n${settings}`, '/');
  if (parsed.kind !== 'config') throw new Error(parsed.problems.join());
  return configuredLimits(parsed.config, { openFilesMax, heapBytesMax });
}

test('clients are limited by the requests that may be served, and by the files that the process may open', () => {
  expect(limits(Number.POSITIVE_INFINITY).connections).toBe(16_384);
  expect(limits(100_000, 'limits: { requests: 10 }').connections).toBe(1024);
  expect(limits(1000).connections).toBe(860);
  expect(limits(1000, 'limits: { memtableBytes: 1GiB }').connections).toBe(740);
});

test('an idle connection is kept as long as the setting says', () => {
  expect(limits(1000).idleMs).toBe(120_000);
  expect(limits(1000, 'timeouts: { idle: 65m }').idleMs).toBe(3_900_000);
});

test('too few files for the node itself are fatal, with how many it needs', () => {
  expect(limits(156).connections).toBe(16);
  expect(() => limits(155)).toThrow('this process may open 155 files (ulimit -n), and needs at least 156');
});

test('the memory for bodies is at most a quarter of the heap', () => {
  const MIB = 1024 * 1024;
  expect(limits(100_000, '', 4096 * MIB).bodyBytes).toBe(256 * MIB);
  expect(limits(100_000, '', 256 * MIB).bodyBytes).toBe(64 * MIB);
});
