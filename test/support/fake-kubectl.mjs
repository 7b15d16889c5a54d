/**
 * Stands in for `kubectl` and its cluster, as far as the scripts of deploy/ use them. The folder in KUBERNETES holds
 * `state.json`, and a folder for each claim. Commands for a pod run here, with its claim's folder in place of the mount.
 * The file `events` gets a line for each pod that is created, and for each wait. `pod.NAME.json` keeps each pod.
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const inFolder = (name) => join(process.env.KUBERNETES, name);
const [stateFile, claims, helpers, events] = ['state.json', 'claims', 'helpers', 'events'].map(inFolder);
const state = JSON.parse(readFileSync(stateFile, 'utf8'));
/** `unbound` lists claims without a volume, and `stuck` helper pods that never start. */
const { replicas, pods, outdated = [], members = [], unbound = [], stuck = [], podTemplate = {} } = state;
const args = process.argv.slice(2);
const line = args.join(' ');
const template = args.at(-1);

const helperNames = () => (existsSync(helpers) ? readdirSync(helpers) : []);
const helper = (name) => JSON.parse(readFileSync(join(helpers, name), 'utf8'));
const lines = (list) => list.map((one) => `${one}\n`).join('');

function statefulSetFields() {
  if (template.includes('updateRevision')) return `shop,1,1,new,${replicas},${pods.length}`;
  if (template.includes('QUORATE_PROCESSES')) return state.processes ?? 1;
  if (template.includes('replicas')) return replicas;
  const fields = template.split('{"\\n"}').slice(0, -1);
  return lines(fields.map((field) => (field.includes('.volumes[') ? '{"name":"secret"}' : fieldOfPod(field))));
}

function fieldOfPod(field) {
  const path = /^\{\.spec\.template\.(.*)\}$/.exec(field)?.[1].match(/\w+/g) ?? ['none'];
  const value = path.reduce((parent, name) => parent?.[name], podTemplate) ?? '';
  return typeof value === 'string' ? value : JSON.stringify(value);
}

function get() {
  if (args[1] === 'cronjob') return state.hasBackupJob ? args[2] : '';
  if (line.includes('--ignore-not-found')) return existsSync(join(claims, args[2])) ? args[2] : '';
  if (args[1] === 'statefulset') return statefulSetFields();
  if (line.includes('controller-revision-hash')) return outdated.map((pod) => `${pod},,True`).join(' ');
  if (line.includes('app=quorate-helper'))
    return lines(
      helperNames().map((pod) => `${pod} ${helper(pod).name} ${stuck.includes(pod) ? 'Pending' : 'Running'}`),
    );
  if (args[1] === 'pods') return pods.join(' ');
  if (args[2] !== '-l') return existsSync(join(claims, args[2])) ? '' : refuse(`${args[2]} not found`);
  const ofNodes = readdirSync(claims).filter((name) => name.startsWith('data-'));
  return lines(ofNodes.map((name) => `${name},${unbound.includes(name) ? '' : 'volume'}`));
}

function refuse(reason) {
  console.error(`Error from server: ${reason}`);
  process.exit(1);
}

async function create(file) {
  const { parse } = await import('yaml');
  const { kind, metadata, spec } = parse(readFileSync(file === '-' ? 0 : file, 'utf8'));
  const path = join(kind === 'Pod' ? helpers : claims, metadata.name);
  if (existsSync(path)) refuse(`${metadata.name} already exists`);
  if (kind !== 'Pod') return mkdirSync(path, { recursive: true });
  writeFileSync(inFolder(`pod.${metadata.name}.json`), JSON.stringify({ metadata, spec }));
  const name = spec.volumes[0].persistentVolumeClaim.claimName;
  const { mountPath } = spec.containers[0].volumeMounts[0];
  mkdirSync(helpers, { recursive: true });
  writeFileSync(path, JSON.stringify({ name, mountPath }));
  appendFileSync(events, `${metadata.name}\n`);
}

function exec(pod, [program, ...rest]) {
  if (pods.includes(pod)) {
    const script = rest[1].replace('quorate status --json', `echo '${JSON.stringify({ members })}'`);
    return state.isExecCut ? 0 : spawnSync(program, ['-c', script], { stdio: 'inherit' }).status;
  }
  if (!helperNames().includes(pod) || stuck.includes(pod)) refuse(`${pod} does not run`);
  if (state.isExecCut) return 0;
  const { name, mountPath } = helper(pod);
  const claim = join(claims, name);
  const here = rest.map((one) => one.replaceAll(mountPath, claim).replace(/^data\//, `${claim}/`));
  return spawnSync(program, here, { stdio: 'inherit', cwd: dirname(claim) }).status;
}

function wait() {
  appendFileSync(events, 'wait\n');
  if (helperNames().some((pod) => stuck.includes(pod))) refuse('timed out');
}

// A template may end with plain text.
if (args[0] === 'get') process.stdout.write(`${get()}${/\}([\w-]*)$/.exec(template)?.[1] ?? ''}`);
else if (line.startsWith('create --raw'))
  writeFileSync(
    stateFile,
    JSON.stringify({ ...state, outdated: outdated.filter((pod) => !line.includes(`/${pod}/`)) }),
  );
else if (line.startsWith('create -f')) await create(args[2]);
else if (line.startsWith('delete pods')) rmSync(helpers, { recursive: true, force: true });
else if (line.startsWith('describe pod')) console.log(`Name: ${args[2]}\nEvents:\n  FailedScheduling of ${args[2]}`);
else if (/^exec -i?t/.test(line)) refuse('kubectl 1.35.0 panics if it has a terminal and its output is a pipe');
else if (args[0] === 'exec') process.exitCode = exec(args[args.indexOf('--') - 1], args.slice(args.indexOf('--') + 1));
else if (args[0] === 'wait') wait();
else throw new Error(`an unexpected call: kubectl ${line}`);
