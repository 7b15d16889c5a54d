/**
 * What deploy/ has for places where tests cannot run it: that it is well-formed, and that it fits the program and the
 * image.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { EXIT } from '../src/cli/exit-codes.ts';
import { type ClusterConfig, PATHS_OF_VARIABLES } from '../src/platform/config/cluster-config.ts';
import { type Environment, unknownVariables } from '../src/platform/config/environment.ts';
import { nodeOf, parseConfig } from '../src/platform/config/load-config.ts';
import { parseDurationMs } from '../src/platform/config/units.ts';
import { startHttp } from './support/http-server.ts';
import { projectFile } from './tidy/project-files.ts';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const dockerfile = projectFile('deploy/Dockerfile').text;
const folder = /^WORKDIR (\/opt.*)$/m.exec(dockerfile)?.[1] ?? '';
const volume = /^VOLUME (.*)$/m.exec(dockerfile)?.[1] ?? '';
/** `quorate drain` waits so long. */
const DRAIN_COMMAND_MS = 60_000;

/** As a container with these variables has it. */
function configOf(environment: Environment): ClusterConfig {
  expect(unknownVariables(environment, PATHS_OF_VARIABLES)).toEqual([]);
  const parsed = parseConfig(undefined, folder, environment);
  if (parsed.kind === 'problems') throw new Error(parsed.problems.join('\n'));
  return parsed.config;
}

describe('compose.yaml', () => {
  const { services, volumes } = parse(projectFile('deploy/compose.yaml').text, { merge: true });
  const nodes = Object.entries<Service>(services).filter(([, { environment }]) => environment !== undefined);

  it('has three nodes, whose settings agree', () => {
    const configs = nodes.map(([, { environment }]) => configOf(environment ?? {}));
    expect(nodes.map(([name]) => name)).toEqual(['n1', 'n2', 'n3']);
    for (const config of configs)
      expect(config.nodes.map(({ id, host }) => [id, host])).toEqual(nodes.map(([name]) => [name, name]));
  });

  it('leaves the network to the program that reads it: podman-compose 1.0 adds its own to any other', () => {
    for (const service of Object.values<object>(services)) expect(service).not.toHaveProperty('network_mode');
  });

  it.each(nodes)('gives %s its own volume, port and name', (name, service) => {
    const config = configOf(service.environment ?? {});
    const { id, http, data, announce } = nodeOf(config, service.environment?.QUORATE_ID ?? '');
    expect([id, service.hostname]).toEqual([name, name]);
    expect(service.ports).toEqual([expect.stringMatching(new RegExp(`^127\\.0\\.0\\.1:\\d+:${http}$`))]);
    expect(service.ports).toEqual([`${announce?.host}:${announce?.port}:${http}`]);
    const mounts = service.volumes.map((mount) => mount.split(':'));
    expect(mounts.every(([source = '']) => source in volumes)).toBe(true);
    expect(mounts).toContainEqual([name, volume]);
    expect(data.startsWith(`${volume}/`)).toBe(true);
    expect(mounts.some(([, target]) => config.secret?.startsWith(`${target}/`))).toBe(true);
    expect(parseDurationMs(service.stop_grace_period ?? '')).toBeGreaterThan(config.timeouts.drainMs);
  });
});

interface Service {
  readonly environment?: Readonly<Record<string, string>>;
  readonly hostname?: string;
  readonly ports?: readonly string[];
  readonly volumes: readonly string[];
  readonly stop_grace_period?: string;
}

/** Where the types of Kubernetes' objects are. */
const KINDS: Readonly<Record<string, string>> = {
  Service: 'core/v1',
  PodDisruptionBudget: 'policy/v1',
  StatefulSet: 'apps/v1',
  CronJob: 'batch/v1',
  PersistentVolumeClaim: 'core/v1',
};

// biome-ignore lint/suspicious/noExplicitAny: the compiler checks them against their types.
type Manifest = any;

/** Kubernetes reads YAML 1.1, where 0440 is octal. */
function manifestsIn(path: string): readonly Manifest[] {
  return parseAllDocuments(projectFile(path).text, { version: '1.1' }).map((one) => one.toJS());
}

/** Has the compiler look for unknown and missing fields. Returns what it says. */
function typeErrors(manifests: readonly Manifest[]): string {
  const place = mkdtempSync(join(tmpdir(), 'quorate-manifests-'));
  const lines = manifests.map((manifest, i) => {
    // A field that is null counts as absent.
    const type = `import('${ROOT}node_modules/kubernetes-types/${KINDS[manifest.kind]}').${manifest.kind}`;
    return `export const m${i}: ${type} = ${JSON.stringify(manifest, (_, value) => value ?? undefined)};`;
  });
  writeFileSync(join(place, 'manifests.ts'), lines.join('\n'));
  const options = ['--ignoreConfig', '--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext', '--types', ''];
  const { stdout } = spawnSync(join(ROOT, 'node_modules/.bin/tsc'), [...options, join(place, 'manifests.ts')], {
    encoding: 'utf8',
  });
  rmSync(place, { recursive: true });
  return stdout;
}

it('gives Kubernetes only fields that it knows', () => {
  const manifests = ['', '-backup', '-backup-claim'].flatMap((end) => manifestsIn(`deploy/kubernetes${end}.yaml`));
  const [service] = manifests;
  const mistaken = { ...service, spec: { ...service.spec, publishNotReadyAddress: true } };
  // The mistake is there to show that one would be found.
  const errors = typeErrors([...manifests, mistaken]).match(/error TS.*/g);
  expect(errors).toEqual([expect.stringContaining('publishNotReadyAddress')]);
});

describe('kubernetes.yaml', () => {
  const manifests = manifestsIn('deploy/kubernetes.yaml');
  const ofKind = (kind: string): readonly Manifest[] => manifests.filter((manifest) => manifest.kind === kind);
  const [{ metadata, spec: set }] = ofKind('StatefulSet');
  const pod = set.template.spec;
  const [container] = pod.containers;

  /** The variables of the pod with this number, as Kubernetes fills them in. */
  function environmentOf(number: number, zone = ''): Environment {
    const name = `${metadata.name}-${number}`;
    const fields: Record<string, string> = {
      'metadata.name': name,
      'metadata.namespace': 'shop',
      'spec.nodeName': `machine-${number}`,
      "metadata.labels['topology.kubernetes.io/zone']": zone,
    };
    const found: Record<string, string> = {};
    for (const { name: variable, value, valueFrom } of container.env) {
      const text: string = valueFrom === undefined ? value : fields[valueFrom.fieldRef.fieldPath];
      found[variable] = text.replace(/\$\((\w+)\)/g, (_, other) => found[other] ?? '');
    }
    return found;
  }

  it('has three nodes that create the cluster, and lets others join', () => {
    const founders = Array.from({ length: set.replicas }, (_, i) => `${metadata.name}-${i}`);
    for (const [i, id] of founders.entries()) {
      const config = configOf(environmentOf(i));
      expect(config.nodes.map((node) => node.id)).toEqual(founders);
      expect(nodeOf(config, id)).toMatchObject({ host: `${id}.${set.serviceName}`, bind: '0.0.0.0' });
      expect(config.join).toEqual([]);
    }
    const later = configOf(environmentOf(3));
    expect(later.join).toEqual(founders.map((id) => ({ host: `${id}.${set.serviceName}`, port: 9081 })));
  });

  it('takes the zone from the label of the pod, if there is one', () => {
    const zoneWith = (label: string) => nodeOf(configOf(environmentOf(1, label)), `${metadata.name}-1`).zone;
    expect(['europe-west1-b', '1', ''].map(zoneWith)).toEqual(['europe-west1-b', '1', 'default']);
  });

  it('announces a name that other namespaces resolve, also for a node that joins', () => {
    for (const number of [0, 3]) {
      const { announce } = nodeOf(configOf(environmentOf(number)), `quorate-${number}`);
      expect(announce).toEqual({ host: `quorate-${number}.quorate.shop.svc`, port: 8081 });
    }
  });

  it('has every DNS name of its services and pods in the certificates', () => {
    const { hosts, nodes } = configOf(environmentOf(0));
    const names = [...ofKind('Service').map(({ metadata }) => metadata.name), 'quorate-0.quorate'];
    const forms = names.flatMap((name) =>
      ['', '.shop', '.shop.svc', '.shop.svc.cluster.local'].map((end) => name + end),
    );
    expect([...hosts, nodes[0]?.host, nodes[0]?.announce?.host]).toEqual(expect.arrayContaining(forms));
  });

  it('has ports, folders and times that fit', () => {
    const config = configOf(environmentOf(0));
    const { http, rpc, data } = nodeOf(config, `${metadata.name}-0`);
    const ports = Object.fromEntries(container.ports.map(({ name, containerPort }: Manifest) => [name, containerPort]));
    expect(ports).toEqual({ https: http, rpc });
    for (const { spec } of ofKind('Service')) for (const { name, port } of spec.ports) expect(port).toBe(ports[name]);
    const mounts = container.volumeMounts.map(({ mountPath }: Manifest) => mountPath);
    expect(mounts).toContain(volume);
    expect(data.startsWith(`${volume}/`)).toBe(true);
    expect(mounts.some((path: string) => config.secret?.startsWith(`${path}/`))).toBe(true);
    expect(pod.terminationGracePeriodSeconds * 1000).toBeGreaterThan(DRAIN_COMMAND_MS + config.timeouts.drainMs);
  });

  it('probes paths that a node answers, at its HTTP port', async ({ onTestFinished }) => {
    const http = await startHttp();
    onTestFinished(() => http.server.close());
    const { http: containerPort } = nodeOf(configOf(environmentOf(0)), `${metadata.name}-0`);
    for (const probe of ['livenessProbe', 'startupProbe', 'readinessProbe']) {
      const { path, port } = container[probe].httpGet;
      expect(container.ports).toContainEqual({ name: port, containerPort });
      expect((await http.request('GET', path)).status, path).toBe(200);
    }
  });

  it('has a folder for the temporary files of commands', () => {
    const { name } = container.volumeMounts.find(({ mountPath }: Manifest) => mountPath === '/tmp');
    expect(pod.volumes).toContainEqual({ name, emptyDir: {} });
    expect(set.template.metadata.annotations['cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes']).toBe(
      name,
    );
    expect(projectFile('deploy/README.md').text).toMatch(/kubectl drain .*--delete-emptydir-data/);
  });

  it('gets its image and number of pods from kustomization.yaml, as does the backup job', () => {
    const { resources, images, replicas } = parse(projectFile('deploy/kustomization.yaml').text);
    expect(resources).toEqual(['kubernetes.yaml']);
    expect(replicas).toEqual([{ name: metadata.name, count: set.replicas }]);
    const job = manifestsIn('deploy/kubernetes-backup.yaml').find(({ kind }) => kind === 'CronJob');
    const [backup] = job.spec.jobTemplate.spec.template.spec.containers;
    expect([container.image, backup.image]).toEqual([images[0].name, images[0].name]);
  });

  it('selects its own pods everywhere', () => {
    const { labels } = set.template.metadata;
    const selectors = [
      ...ofKind('Service').map(({ spec }) => spec.selector),
      ...ofKind('PodDisruptionBudget').map(({ spec }) => spec.selector.matchLabels),
    ];
    for (const selector of [...selectors, set.selector.matchLabels]) expect(selector).toEqual(labels);
  });
});

describe('kubernetes-backup.yaml', () => {
  const manifests = manifestsIn('deploy/kubernetes-backup.yaml');
  const job = manifests.find(({ kind }) => kind === 'CronJob');
  const [container] = job.spec.jobTemplate.spec.template.spec.containers;

  const [claim] = manifestsIn('deploy/kubernetes-backup-claim.yaml');

  it('uses a claim that `kubectl delete -k` does not find', () => {
    const { volumes } = job.spec.jobTemplate.spec.template.spec;
    expect(volumes[0].persistentVolumeClaim.claimName).toBe(claim.metadata.name);
    expect(manifests.map(({ kind }) => kind)).toEqual(['CronJob']);
    expect(projectFile('deploy/kustomization.yaml').text).not.toMatch(/- kubernetes-backup-claim/);
  });

  it('runs the script of the image, in the cluster of kubernetes.yaml', () => {
    const [, script = '', folder] = container.command;
    const home = /^COPY --from=build \S+ (\S+)$/m.exec(dockerfile)?.[1] ?? '';
    expect(projectFile(script.replace(`${home}/`, '')).text).toContain('backup.mjs FOLDER');
    const mounts = container.volumeMounts.map(({ mountPath }: Manifest) => mountPath);
    expect(mounts).toContain(folder);
    const variables = container.env.map(({ name, value }: Manifest) => [name, value]);
    const { nodes, secret, cluster } = configOf(Object.fromEntries(variables));
    expect(mounts.some((path: string) => secret?.startsWith(`${path}/`))).toBe(true);
    const [set] = manifestsIn('deploy/kubernetes.yaml').filter(({ kind }) => kind === 'StatefulSet');
    const [node] = set.spec.template.spec.containers;
    expect(cluster).toBe(node.env.find(({ name }: Manifest) => name === 'QUORATE_CLUSTER').value);
    for (const { id, host } of nodes) expect(host).toBe(`${id}.${set.spec.serviceName}`);
  });

  it('has room for the backups of half-full nodes and for their copy, and ends before the next run', () => {
    const [{ spec: set }] = manifestsIn('deploy/kubernetes.yaml').filter(({ kind }) => kind === 'StatefulSet');
    const gibOf = (quantity: string): number => Number(/^(\d+)Gi$/.exec(quantity)?.[1]);
    const storageOf = ({ spec }: Manifest): number => gibOf(spec.resources.requests.storage);
    const clusterGib = (set.replicas * storageOf(set.volumeClaimTemplates[0])) / 2;
    // Seven are kept, one is made, and one is restored.
    expect(storageOf(claim)).toBeGreaterThanOrEqual(9 * clusterGib);
    const nodeGib = gibOf(set.template.spec.containers[0].resources.limits.memory);
    expect(gibOf(container.resources.limits.memory)).toBeGreaterThanOrEqual(set.replicas * nodeGib);
    expect(job.spec.jobTemplate.spec.activeDeadlineSeconds).toBeLessThan(24 * 3600);
  });
});

it('kubernetes-follower.yaml keeps its folder in its claim, and finds the cluster as the backup job does', () => {
  const [{ spec }] = manifestsIn('deploy/kubernetes-follower.yaml');
  const [follower] = spec.template.spec.containers;
  const [job] = manifestsIn('deploy/kubernetes-backup.yaml')[0].spec.jobTemplate.spec.template.spec.containers;
  const settingsOf = ({ env }: Manifest) => env.filter(({ name }: Manifest) => name.startsWith('QUORATE_'));
  expect([settingsOf(follower), follower.volumeMounts]).toEqual([settingsOf(job), job.volumeMounts]);
  const [{ name, mountPath }] = follower.volumeMounts;
  expect(spec.volumeClaimTemplates[0].metadata.name).toBe(name);
  expect(follower.args.slice(0, 3)).toEqual(['backup', `${mountPath}/continuous`, '--follow']);
});

describe('the units of systemd', () => {
  const SERVICES = ['quorate.service', 'quorate-backup.service', 'quorate-follower.service'];

  it('do not restart a node where that cannot help', () => {
    const { text } = projectFile('deploy/quorate.service');
    expect(text).toMatch(/^Restart=on-failure$/m);
    expect(text).toMatch(new RegExp(`^RestartPreventExitStatus=${EXIT.usage}$`, 'm'));
  });

  const hasSystemd = spawnSync('systemd-analyze', ['--version']).status === 0;

  it.runIf(hasSystemd).each(SERVICES)('confine %s', (name) => {
    const args = ['security', '--offline=true', join(ROOT, 'deploy', name)];
    const exposure = /exposure level for \S+: ([\d.]+)/.exec(
      execFileSync('systemd-analyze', args, { encoding: 'utf8' }),
    );
    expect(Number(exposure?.[1])).toBeLessThan(2.5);
  });

  it.runIf(hasSystemd)('are what systemd understands', () => {
    const place = mkdtempSync(join(tmpdir(), 'quorate-units-'));
    const files = [...SERVICES, 'quorate-backup.timer'].map((name) => {
      // It also looks whether the program is there.
      writeFileSync(join(place, name), projectFile(`deploy/${name}`).text.replace('/usr/bin/node', process.execPath));
      return join(place, name);
    });
    expect(execFileSync('sh', ['-c', `systemd-analyze verify ${files.join(' ')} 2>&1`], { encoding: 'utf8' })).toBe('');
    rmSync(place, { recursive: true });
  });
});
