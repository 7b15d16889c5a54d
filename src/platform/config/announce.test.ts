import { expect, it } from 'vitest';
import { parseConfig } from './load-config.ts';

function announced(announce: string, processes = 1) {
  const file = `cluster: c\nnodes: [{ id: a, host: localhost, processes: ${processes} }]`;
  const parsed = parseConfig(file, '/', { QUORATE_ANNOUNCE: announce });
  if (parsed.kind === 'problems') return parsed.problems;
  return parsed.config.nodes.map((node) => `${node.announce?.host} ${node.announce?.port}`);
}

it.each([
  ['a.example', 'a.example 8081'],
  ['a.example:443', 'a.example 443'],
  ['fd00::1', 'fd00::1 8081'],
  ['[fd00::1]:7', 'fd00::1 7'],
])('reads the announced address %s', (text, expected) => {
  expect(announced(text)).toEqual([expected]);
});

it('announces the ports after the given one for processes', () => {
  expect(announced('a:7000', 2)).toEqual(['a 7001', 'a 7002']);
  expect(announced('a:65534', 2)).toEqual([expect.stringMatching(/^QUORATE_ANNOUNCE: there is no port 65536/)]);
});

const INVALID = ['0.0.0.0', 'a:0', 'a:65536', 'https://a', 'a b', ':80', 'fe80::1%eth0', '[fe80::1%eth0]:80'];

it.each(INVALID)('rejects the announced address %s', (text) => {
  expect(announced(text)).toEqual(['QUORATE_ANNOUNCE: expected HOST or HOST:PORT, at which clients reach the node']);
});
