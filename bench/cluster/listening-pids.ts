import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

const LOOPBACK = /^(localhost|127\.[\d.]+|\[::1\])$/;
/** The state of a listening socket in /proc/net/tcp, see proc(5). */
const LISTEN = '0A';

/**
 * Finds the processes of a program that listen at these loopback addresses, on Linux. Returns none unless it finds one
 * for each address, since a part of the members, or a proxy in front of them, would give a wrong processor time.
 */
export function listeningPids(program: string, addresses: readonly string[]): readonly number[] {
  const urls = addresses.map((address) => new URL(address));
  if (!urls.every(({ hostname }) => LOOPBACK.test(hostname))) return [];
  const sockets = ['tcp', 'tcp6']
    .flatMap((name) => readable(() => readFileSync(`/proc/net/${name}`, 'utf8').split('\n')))
    .map((line) => line.trim().split(/\s+/))
    .filter(([, local = '', , state]) => state === LISTEN && urls.some(({ port }) => Number(port) === portOf(local)))
    .map((fields) => `socket:[${fields[9]}]`);
  const filesOf = (pid: string): readonly string[] =>
    readFileSync(`/proc/${pid}/comm`, 'utf8').startsWith(program)
      ? readdirSync(`/proc/${pid}/fd`).flatMap((fd) => readable(() => [readlinkSync(`/proc/${pid}/fd/${fd}`)]))
      : [];
  const all = readable(() => readdirSync('/proc')).filter((name) => /^\d+$/.test(name));
  const pids = all.filter((pid) => readable(() => filesOf(pid)).some((file) => sockets.includes(file)));
  return pids.length === addresses.length ? pids.map(Number) : [];
}

const portOf = (hexAddress: string): number => Number.parseInt(hexAddress.slice(-4), 16);

/** Processes and their files come and go, and those of other users cannot be read. */
function readable(read: () => readonly string[]): readonly string[] {
  try {
    return read();
  } catch {
    return [];
  }
}
