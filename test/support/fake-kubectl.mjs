/**
 * Stands in for `kubectl` and its cluster, as far as the scripts of deploy/ use them. The folder in KUBERNETES holds
 * `state.json`, and a folder for each claim. Commands for a pod run here, with its claim's folder in place of the mount.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parse } from 'yaml';

const folder = process.env.KUBERNETES;
const [stateFile, claims, helpers] = ['state.json', 'claims', 'helpers'].map((name) => join(folder, name));
const state = JSON.parse(readFileSync(stateFile, 'utf8'));
const { replicas, pods, outdated = [], members = [] } = state;
const args = process.argv.slice(2);
const line = args.join(' ');

function statefulSetField(path) {
  if (path.includes('updateRevision')) return `shop,1,1,new,${replicas},${pods.length}`;
  if (path.includes('QUORATE_PROCESSES')) return state.processes ?? 1;
  if (path.includes('replicas')) return replicas;
  return path.includes('.volumes[') ? '{"name":"secret"}' : '';
}

function create({ kind, metadata, spec }) {
  if (kind === 'PersistentVolumeClaim') return mkdirSync(join(claims, metadata.name));
  const claim = join(claims, spec.volumes[0].persistentVolumeClaim.claimName);
  const { mountPath } = spec.containers[0].volumeMounts[0];
  mkdirSync(helpers, { recursive: true });
  writeFileSync(join(helpers, metadata.name), JSON.stringify({ claim, mountPath }));
}

function exec(pod, [program, ...rest]) {
  const mounted = join(helpers, pod);
  if (!existsSync(mounted)) {
    const script = rest[1].replace('quorate status --json', `echo '${JSON.stringify({ members })}'`);
    return spawnSync(program, ['-c', script], { stdio: 'inherit' }).status;
  }
  const { claim, mountPath } = JSON.parse(readFileSync(mounted, 'utf8'));
  const here = rest.map((one) => one.replaceAll(mountPath, claim).replace(/^data\//, `${claim}/`));
  return spawnSync(program, here, { stdio: 'inherit', cwd: dirname(claim) }).status;
}

const print = (lines) => process.stdout.write(lines.map((one) => `${one}\n`).join(''));

if (line.startsWith('get statefulset')) print([statefulSetField(args.at(-1))]);
else if (line.includes('controller-revision-hash')) print([outdated.map((pod) => `${pod},,True`).join(' ')]);
else if (line.startsWith('get pods')) print(pods.map((pod) => `pod/${pod}`));
else if (line.startsWith('get pvc -l'))
  print(readdirSync(claims).flatMap((name) => (name.startsWith('data-') ? `persistentvolumeclaim/${name}` : [])));
else if (line.startsWith('get pvc')) process.exitCode = existsSync(join(claims, args[2])) ? 0 : 1;
else if (line.startsWith('create --raw'))
  writeFileSync(
    stateFile,
    JSON.stringify({ ...state, outdated: outdated.filter((pod) => !line.includes(`/${pod}/`)) }),
  );
else if (line === 'create -f -') create(parse(readFileSync(0, 'utf8')));
else if (line.startsWith('delete pods')) rmSync(helpers, { recursive: true, force: true });
else if (line.startsWith('exec'))
  process.exitCode = exec(args[args.indexOf('--') - 1], args.slice(args.indexOf('--') + 1));
else if (!line.startsWith('wait')) throw new Error(`an unexpected call: kubectl ${line}`);
