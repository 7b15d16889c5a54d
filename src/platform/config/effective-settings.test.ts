import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { type ClusterConfig, SETTING_PATHS } from './cluster-config.ts';
import { effectiveSettings } from './effective-settings.ts';
import { parseConfig } from './load-config.ts';

function configOf(text: string, folder = '/etc/quorate'): ClusterConfig {
  const parsed = parseConfig(text, folder);
  if (parsed.kind === 'problems') throw new Error(`${parsed.problems.join('\n')}\n${text}`);
  return parsed.config;
}

const SMALLEST = 'cluster: "1.10"\nnodes: [{ id: n1, host: 127.0.0.1 }]';
const JOINING = `${SMALLEST}\njoin: ['[::1]:9081']`;
const FULL = `
cluster: shop
replication: { n: 2, w: all }
nodes: [{ id: a, host: a.example, processes: 3, machine: m1, announce: '[::2]:7000' }, { id: b, host: 'fd00::2', weight: 2, data: 'x: #y' }]
secret: cluster.secret
tls: { cert: cert.pem, key: key.pem }
statsd: '[::1]:8125'
origins: [https://app.example]
limits: { valueBytes: 32MiB }
timeouts: { slow: 0ms, request: 1500ms }`;

it('has every setting, even those that the file lacks', () => {
  const printed = parse(effectiveSettings(configOf(SMALLEST), {}));
  for (const path of SETTING_PATHS) expect(printed).toHaveProperty(path.replace('[]', '[0]'));
  expect(printed).toMatchObject({ replication: { n: 1 }, limits: { valueBytes: '1MiB' }, timeouts: { idle: '2m' } });
});

it.each([SMALLEST, JOINING, FULL, `${SMALLEST}\nsecret: s\ntls: off`])('means the same when read again: %#', (text) => {
  const config = configOf(text);
  const again = configOf(effectiveSettings(config, {}), '/elsewhere');
  expect({ ...again, given: config.given }).toEqual(config);
});

it("leaves a joining node's recorded settings to its cluster", () => {
  const printed = parse(effectiveSettings(configOf(`${JOINING}\npartitions: 64`), {}));
  expect(printed).toMatchObject({ partitions: 64, replication: { n: null }, durability: null });
});
