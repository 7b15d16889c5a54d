/**
 * Calls per second between two processes over the loopback interface: how much the transport and the calls cost.
 *
 * `node dist/bench/rpc-echo.js [inFlight] [bodyBytes] [seconds]`, by default 64 in flight, 150 bytes both ways, 5 s.
 */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { nodeId } from '../src/core/ids.ts';
import { Calls } from '../src/rpc/calls.ts';
import type { RequestHandler } from '../src/rpc/incoming.ts';
import { defineMethod } from '../src/rpc/method.ts';
import { TcpTransport } from '../src/rpc/transport/tcp-transport.ts';
import { pinoLogger } from '../src/system/pino-logger.ts';
import { systemClock } from '../src/system/system-clock.ts';
import { systemRandom } from '../src/system/system-random.ts';
import { quantile } from './statistics.ts';

const ECHO = defineMethod('echo', 1);
const HOST = '127.0.0.1';
const WARM_UP_MS = 1000;
const TIMEOUT_MS = 2000;

async function startNode(name: string) {
  const node = nodeId(name);
  const ports = { clock: systemClock, random: systemRandom(), logger: pinoLogger(node, 'error') };
  const transport = new TcpTransport({ cluster: 'bench', node, host: HOST, port: 0, ...ports });
  let onConnected = (): void => {};
  const connected = new Promise<void>((resolve) => {
    onConnected = resolve;
  });
  const echo: RequestHandler = (body, request) => request.reply(body.rest());
  const calls = new Calls({ transport, ...ports, onConnected });
  calls.serve(ECHO, echo);
  await calls.start();
  const connect = (peer: string, port: unknown): void =>
    transport.setPeers(new Map([[nodeId(peer), [{ host: HOST, port: Number(port) }]]]));
  return { calls, port: transport.port, connect, connected };
}

/** Says its port first. Then it is told the client's port, and after that asked for its processor time. */
async function server(): Promise<void> {
  const { calls, port, connect, connected } = await startNode('server');
  void connected.then(() => process.send?.('connected'));
  process.on('message', (message) => {
    if (typeof message === 'number') connect('client', message);
    else process.send?.(process.cpuUsage());
  });
  process.once('disconnect', () => void calls.stop());
  process.send?.(port);
}

async function client(inFlight: number, bodyBytes: number, seconds: number): Promise<void> {
  const child = fork(fileURLToPath(import.meta.url), ['server']);
  const [serverPort] = await once(child, 'message');
  const { calls, port, connect, connected } = await startNode('client');
  connect('server', serverPort);
  child.send(port);
  await Promise.all([connected, once(child, 'message')]);
  const body = Buffer.alloc(bodyBytes, 7);
  const usedUs = async (): Promise<readonly number[]> => {
    child.send('cpu');
    const [theirs] = await once(child, 'message');
    return [process.cpuUsage(), theirs].map(({ user, system }) => user + system);
  };
  const run = async (durationMs: number) => {
    const latencies: number[] = [];
    let failed = 0;
    const endMs = performance.now() + durationMs;
    const lane = async (): Promise<void> => {
      for (let nowMs = performance.now(); nowMs < endMs; nowMs = performance.now()) {
        const outcome = await calls.request(nodeId('server'), ECHO, body, TIMEOUT_MS);
        if (outcome.kind !== 'reply' || outcome.body.remaining !== body.length) failed++;
        latencies.push(performance.now() - nowMs);
      }
    };
    await Promise.all(Array.from({ length: inFlight }, lane));
    return { latencies, failed };
  };
  await run(WARM_UP_MS);
  const before = await usedUs();
  const { latencies, failed } = await run(seconds * 1000);
  const after = await usedUs();
  const [caller, callee] = after.map((us, i) => ((us - (before[i] ?? 0)) / latencies.length).toFixed(2));
  const [p50, p99] = [0.5, 0.99].map((share) => quantile(latencies, share).toFixed(3));
  console.log(`${inFlight} in flight, ${bodyBytes} bytes: ${Math.round(latencies.length / seconds)} calls/s, ${failed} failed
latency p50 ${p50} ms, p99 ${p99} ms; processor time of a call: caller ${caller} us, callee ${callee} us`);
  child.disconnect();
  await calls.stop();
}

const [first, bodyBytes = 150, seconds = 5] = process.argv.slice(2);
if (first === 'server') await server();
else await client(Number(first ?? 64), Number(bodyBytes), Number(seconds));
