#!/usr/bin/env node
/**
 * Backs up the cluster, starts a copy of it from the backup to see that it is good, and keeps the last seven.
 *
 * `backup.mjs FOLDER`, where `quorate status` works: in the folder with the cluster's file, or in a container of the cluster. FOLDER gets a folder for
 * each backup, and needs room for another one and its copy. Ends with 0 only if everything was done. Variables change it:
 *
 * - TELL: a command that gets the report on its stdin if something failed, such as `mail -s "Quorate backup" ops@example.org`
 * - KEEP: how many backups to keep; 0 keeps all
 * - PATIENCE: how many seconds the copy may take until it serves
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { basename, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { setSignalDefaults } from '../dist/src/cli/process-signals.js';

const { TELL, KEEP = '7', PATIENCE = '900' } = process.env;
const [folder] = process.argv.slice(2);
const QUORATE = fileURLToPath(new URL('../dist/src/main.js', import.meta.url));
/** A run that was killed leaves its folder. A younger one may be at work. */
const ABANDONED_MS = 12 * 3_600_000;
/** The exit code of `quorate backup` and `quorate restore` for backups that lack data. */
const INCOMPLETE = 9;
/** A long backup prints its progress every ten seconds. */
const OUTPUT_BYTES_MAX = 64 << 20;

const report = [];
function say(text) {
  if (text.trim() === '') return;
  report.push(text.trimEnd());
  console.log(text.trimEnd());
}

/** Runs a command, and returns what it printed. Errors: with what it said, its `status` and its `stdout`. */
function quorate(args, env = process.env) {
  const options = { encoding: 'utf8', env, maxBuffer: OUTPUT_BYTES_MAX };
  const { status, stdout, stderr } = spawnSync(process.execPath, [QUORATE, ...args], options);
  if (status === 0) return stdout;
  throw Object.assign(new Error(`quorate ${args.join(' ')}: ${stderr.trim() || stdout.trim()}`), { status, stdout });
}

async function backUp() {
  if (folder === undefined) throw new Error('expected the folder for backups');
  if (!/^\d*$/.test(KEEP)) throw new Error(`KEEP: expected a number of backups, and found "${KEEP}"`);
  const name = await unusedName();
  const unfinished = `${name}.unfinished`;
  mkdirSync(folder, { recursive: true });
  for (const left of finished('.unfinished')) if (Date.now() - timeOf(left) > ABANDONED_MS) discard(join(folder, left));
  mkdirSync(unfinished);
  try {
    const cluster = JSON.parse(quorate(['status', '--json']));
    // Others have no data that counts: they wait to be let in, or were given up.
    cluster.members = cluster.members.filter(({ state }) => state !== 'waiting' && state !== 'down');
    // The copy must have what was acknowledged before. Owners that are down must not prevent the backup of the others.
    quorate(['put', 'backups', 'begun', name, '--sloppy', 'true']);
    const missing = takeBackup(unfinished, cluster);
    missing.push(...(await check(unfinished, cluster, name)));
    if (missing.length === 0) {
      rename(unfinished, name);
      // After the clock was set back, the new backup does not have the latest name.
      const others = finished('').filter((other) => other !== basename(name));
      if (Number(KEEP) > 0) for (const old of others.reverse().slice(Number(KEEP) - 1)) remove(old);
      quorate(['put', 'backups', 'done', name]);
      say(`${name} can be restored`);
      return;
    }
    // It takes the place of no other one, unless that lacks data, too.
    const earlier = finished('.partial');
    rename(unfinished, `${name}.partial`);
    for (const old of earlier) remove(old);
    throw new Error(`${name}.partial can be restored, but lacks ${missing.join(', ')}`);
  } finally {
    discard(unfinished);
  }
}

/** Names a backup after the current second, or after a later one if an earlier run has used that. */
async function unusedName() {
  const name = join(folder, new Date().toISOString().slice(0, 19).replaceAll(':', '-'));
  if (!['', '.unfinished', '.partial'].some((end) => existsSync(name + end))) return name;
  await setTimeout(1000);
  return unusedName();
}

/** The backups whose names end so, the oldest first. */
function finished(end) {
  const pattern = new RegExp(`^\\d{4}-\\d\\d-\\d\\dT\\d\\d-\\d\\d-\\d\\d${end.replace('.', '\\.')}$`);
  return readdirSync(folder)
    .filter((name) => pattern.test(name))
    .sort();
}

const timeOf = (name) => Date.parse(name.slice(0, 19).replace(/-(\d\d)-(\d\d)$/, ':$1:$2Z'));
const discard = (path) => rmSync(path, { recursive: true, force: true });

/** Renames the backup first, so that a half-removed one does not look finished. */
function remove(name) {
  const unfinished = join(folder, `${name.slice(0, 19)}.unfinished`);
  rename(join(folder, name), unfinished);
  discard(unfinished);
}

/** Renames a backup so that the new name survives a power cut. */
function rename(from, to) {
  renameSync(from, to);
  const parent = openSync(folder, 'r');
  fsyncSync(parent);
  closeSync(parent);
}

/** Returns what is missing of the cluster, for the report. */
function takeBackup(target, { members }) {
  try {
    say(quorate(['backup', target]));
    return [];
  } catch (error) {
    if (error.status !== INCOMPLETE) throw error;
    say(error.stdout);
    say(error.message);
    const absent = members.map(({ id }) => id).filter((id) => !existsSync(join(target, id)));
    return absent.length > 0 ? absent : ['some data'];
  }
}

/**
 * Starts a cluster from the backups, on ports of this machine's loopback that are free, and reads from it what was written before them.
 * Returns what is missing of the cluster, for the report.
 */
async function check(backups, { cluster, members }, expected) {
  const copy = join(backups, 'copy');
  try {
    say(quorate(['restore', backups, '--new-cluster', copy, '--without-tokens']));
  } catch (error) {
    if (error.status !== INCOMPLETE) throw error;
    say(error.message);
    // The key that a copy must serve may be in a missing partition. The restore still checks every record.
    quorate(['restore', backups, '--new-cluster', copy, '--accept-loss']);
    discard(copy);
    return ['whole partitions, so `restore` needs --accept-loss'];
  }
  const ports = await freePorts(2 * members.length);
  const nodes = members.map(({ id }) => ({ id, host: '127.0.0.1', http: ports.pop(), rpc: ports.pop(), data: id }));
  const file = join(copy, 'cluster.yaml');
  writeFileSync(file, JSON.stringify({ cluster, nodes }));
  // Settings of the cluster are not for its copy, which needs only some secret.
  const own = Object.entries(process.env).filter(([variable]) => !variable.startsWith('QUORATE_'));
  const env = { ...Object.fromEntries(own), QUORATE_SECRET: crypto.randomUUID() + crypto.randomUUID() };
  const log = join(copy, 'log');
  const output = openSync(log, 'w');
  const program = spawn(process.execPath, [QUORATE, 'start', '--config', file], {
    env,
    stdio: ['ignore', output, output],
  });
  const ended = once(program, 'exit');
  // If this script is killed, the pipe closes without a line, and the shell stops the copy.
  const guard = spawn('sh', ['-c', `trap '' HUP USR1 USR2; read -r _ || kill ${program.pid}`], {
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  program.on('exit', () => guard.stdin.end('\n'));
  try {
    await served(() => quorate(['get', 'backups', 'begun', '--config', file], env) === expected, program);
    return [];
  } catch (error) {
    throw new Error(`the copy of the cluster does not serve what was written before the backup: ${error.message}
${readFileSync(log, 'utf8').split('\n').slice(-10).join('\n')}`);
  } finally {
    program.kill();
    await ended;
    rmSync(copy, { recursive: true });
  }
}

/** Asks until the answer is yes. Errors: the last one, once the time is over or the program has ended. */
async function served(isThere, program) {
  const endMs = Date.now() + Number(PATIENCE) * 1000;
  let problem = new Error('there was no time for it');
  while (Date.now() < endMs && program.exitCode === null && program.signalCode === null) {
    try {
      if (isThere()) return;
      problem = new Error('it has another value');
    } catch (error) {
      problem = error;
    }
    await setTimeout(1000);
  }
  throw problem;
}

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}

setSignalDefaults();
process.umask(0o077);
try {
  await backUp();
} catch (error) {
  say(error.message);
  process.exitCode = 1;
  if (TELL) spawnSync('sh', ['-c', TELL], { input: `${report.join('\n')}\n`, stdio: ['pipe', 'inherit', 'inherit'] });
}
