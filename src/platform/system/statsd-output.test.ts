import { createSocket, type Socket } from 'node:dgram';
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import { afterEach, describe, expect, it } from 'vitest';
import { datagramsOf, StatsdLines, StatsdOutput } from './statsd-output.ts';

const outputs: StatsdOutput[] = [];
const sockets: Socket[] = [];
/** Receivers keep their ports until nothing more is sent there, because another test could get the port. */
afterEach(async () => {
  await Promise.all(outputs.splice(0).map((output) => output.stop()));
  for (const socket of sockets.splice(0)) socket.close();
});

/** A receiver on a free loopback port. */
async function receiver(host: string): Promise<{ socket: Socket; port: number }> {
  const socket = createSocket(host === '::1' ? 'udp6' : 'udp4');
  sockets.push(socket);
  await new Promise<void>((resolve) => socket.bind(0, host, resolve));
  return { socket, port: socket.address().port };
}

function send(host: string, port: number) {
  const metrics = new Registry();
  const warnings: object[] = [];
  const ignore = (): void => {};
  const logger = { debug: ignore, info: ignore, error: ignore, warn: (line: object) => warnings.push(line) };
  outputs.push(new StatsdOutput({ to: { host, port }, node: 'n1', metrics, logger, everyMs: 5 }));
  return { metrics, warnings };
}

it.each(['127.0.0.1', '::1'])('the metrics reach %s again and again', async (host) => {
  const { socket, port } = await receiver(host);
  const { metrics } = send(host, port);
  const counter = new Counter({ name: 'c', help: '-', registers: [metrics] });
  for (const count of [3, 4]) {
    const next = new Promise((resolve) => socket.once('message', (bytes) => resolve(bytes.toString())));
    counter.inc(count);
    expect(await next).toBe(`c:${count}|c|#node:n1`);
  }
});

it('all of them come from one port, by which receivers know who adds to a counter', async () => {
  const { socket, port } = await receiver('127.0.0.1');
  const { metrics } = send('127.0.0.1', port);
  // Too much for one datagram.
  const labels = Array.from({ length: 40 }, (_, i) => `${i}`.padStart(50, '-'));
  const gauge = new Gauge({ name: 'g', help: '-', labelNames: ['l'], registers: [metrics] });
  for (const l of labels) gauge.set({ l }, 1);
  const ports: number[] = [];
  await new Promise<void>((resolve) => {
    socket.on('message', (_, from) => {
      if (ports.push(from.port) === 9) resolve();
    });
  });
  expect(new Set(ports).size).toBe(1);
});

it('a failure is logged once, until something was sent again', async () => {
  const { socket, port } = await receiver('127.0.0.1');
  const { metrics, warnings } = send('127.0.0.1', port);
  const message = new Promise((resolve) => socket.once('message', (bytes) => resolve(bytes.toString())));
  let rounds = 0;
  const collect = function (this: Gauge): void {
    if (++rounds < 4) throw new Error('not now');
    this.set(1);
  };
  new Gauge({ name: 'g', help: '-', registers: [metrics], collect });
  expect(await message).toBe('g:1|g|#node:n1');
  expect(warnings).toEqual([expect.objectContaining({ host: '127.0.0.1', port })]);
});

it('a receiver that refuses everything matters to nobody', async () => {
  const { socket, port } = await receiver('127.0.0.1');
  const other = await receiver('127.0.0.1');
  // A connected socket rejects datagrams from others, just like a port without a receiver.
  await new Promise<void>((resolve) => socket.connect(other.port, '127.0.0.1', resolve));
  const { metrics, warnings } = send('127.0.0.1', port);
  await new Promise<void>((resolve) => {
    let rounds = 0;
    const collect = function (this: Gauge): void {
      this.set(++rounds);
      if (rounds === 5) resolve();
    };
    new Gauge({ name: 'rounds', help: '-', registers: [metrics], collect });
  });
  expect(warnings).toEqual([]);
});

function metrics() {
  const registry = new Registry();
  const registers = [registry];
  const lines = new StatsdLines('n1');
  return { registers, next: async () => lines.next(await registry.getMetricsAsJSON()) };
}

describe('metrics as StatsD lines', () => {
  it('have of a counter what was added since the last time, if anything was', async () => {
    const { registers, next } = metrics();
    const counter = new Counter({ name: 'answers_total', help: '-', labelNames: ['method'], registers });
    counter.inc({ method: 'GET' }, 5);
    expect(await next()).toEqual(['answers_total:5|c|#node:n1,method:GET']);
    expect(await next()).toEqual([]);
    counter.inc({ method: 'GET' }, 1);
    counter.inc({ method: 'PUT' }, 1);
    expect(await next()).toEqual(['answers_total:1|c|#node:n1,method:GET', 'answers_total:1|c|#node:n1,method:PUT']);
  });

  it('have of a counter whole numbers only, which add up to its own', async () => {
    const { registers, next } = metrics();
    const seconds = new Counter({ name: 'cpu_seconds_total', help: '-', registers });
    const sent: (readonly string[])[] = [];
    for (const added of [0.75, 0.5, 0.5, 2.5, 0]) {
      seconds.inc(added);
      sent.push(await next());
    }
    const line = (count: number) => [`cpu_seconds_total:${count}|c|#node:n1`];
    expect(sent).toEqual([[], line(1), [], line(3), []]);
  });

  it('have finite gauges as they are, and a negative one after a 0', async () => {
    const { registers, next } = metrics();
    const gauge = new Gauge({ name: 'free', help: '-', registers });
    for (const [value, lines] of [
      [7, ['free:7|g|#node:n1']],
      [7, ['free:7|g|#node:n1']],
      [0.000_000_12, ['free:0|g|#node:n1']],
      [0.000_001, ['free:0.000001|g|#node:n1']],
      [2 ** 50, ['free:1125899906842624|g|#node:n1']],
      [-1.5, ['free:0|g|#node:n1\nfree:-1.5|g|#node:n1']],
      [-0.000_000_12, ['free:0|g|#node:n1']],
      [Number.NaN, []],
      [Number.POSITIVE_INFINITY, []],
    ] as const) {
      gauge.set(value);
      expect(await next()).toEqual(lines);
    }
  });

  it('set a gauge to 0, once, when its labels have disappeared', async () => {
    const { registers, next } = metrics();
    const gauge = new Gauge({ name: 'avoided', help: '-', labelNames: ['peer'], registers });
    gauge.set({ peer: 'n2' }, 7);
    await next();
    gauge.reset();
    expect([await next(), await next()]).toEqual([['avoided:0|g|#node:n1,peer:n2'], []]);
  });

  it('have of a histogram how many were added, their mean, median and 99th percentile', async () => {
    const { registers, next } = metrics();
    const histogram = new Histogram({ name: 's', help: '-', labelNames: ['m'], buckets: [1, 2, 4], registers });
    histogram.zero({ m: 'PUT' });
    for (let i = 0; i < 50; i++) histogram.observe({ m: 'GET' }, 1);
    for (let i = 0; i < 50; i++) histogram.observe({ m: 'GET' }, 3);
    const tags = '|#node:n1,m:GET';
    const quiet = [`s_mean:0|g${tags}`, `s_p50:0|g${tags}`, `s_p99:0|g${tags}`];
    expect(await next()).toEqual([
      `s_count:100|c${tags}`,
      `s_mean:2|g${tags}`,
      `s_p50:1|g${tags}`,
      `s_p99:3.96|g${tags}`,
    ]);
    expect(await next()).toEqual(quiet);
    histogram.observe({ m: 'GET' }, 100);
    expect(await next()).toEqual([`s_count:1|c${tags}`, `s_mean:100|g${tags}`, `s_p50:4|g${tags}`, `s_p99:4|g${tags}`]);
  });

  it('have nothing in names and tags that means something else in a line', async () => {
    const { registers, next } = metrics();
    new Gauge({ name: 'a:b', help: '-', labelNames: ['x'], registers }).set({ x: '1|c\n2,y:@#é' }, 1);
    expect(await next()).toEqual(['a_b:1|g|#node:n1,x:1_c_2_y____']);
  });
});

describe('datagrams', () => {
  it('hold as many lines as fit, in order, and no line that is too long', () => {
    expect(datagramsOf(['aaaa', 'bbb', 'cc', 'ddddddddd', 'eeeeeeee'], 8)).toEqual(['aaaa\nbbb', 'cc', 'eeeeeeee']);
    expect(datagramsOf([], 8)).toEqual([]);
  });
});
