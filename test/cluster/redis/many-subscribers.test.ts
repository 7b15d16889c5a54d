/** Subscribers on three nodes get every message in order, while one of them reads nothing. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { benchmarked } from '../../support/benchmarked.ts';
import { encoded, TestClient } from '../../support/redis-server.ts';
import { times } from '../../support/times.ts';
import { RealCluster } from '../support/real-cluster.ts';

const SUBSCRIBERS = times({ all: 100, long: 1000 });
const SECONDS = times({ all: 5, long: 600 });
const PER_SECOND = 100;
const GROWTH_MIB_MAX = 64;

const textOf = (index: number): string => `${index}`.padStart(200, '0');
const frameOf = (index: number): Buffer => Buffer.from(encoded(['message', 'news', textOf(index)]));

it(`${SUBSCRIBERS} subscribers get ${PER_SECOND} messages a second for ${SECONDS} s`, async () => {
  const cluster = await RealCluster.create();
  onTestFinished(() => cluster.remove());
  await cluster.start();
  const ports = cluster.ids.map((id) => cluster.httpPort(id));
  const all = Buffer.concat(Array.from({ length: SECONDS * PER_SECOND }, (_, index) => frameOf(index)));
  const subscribe = async (index: number) => {
    const socket = connect(ports[index % ports.length] ?? 0, '127.0.0.1').on('error', () => {});
    onTestFinished(() => void socket.destroy());
    socket.write(encoded('SUBSCRIBE news'));
    await once(socket, 'data');
    return socket;
  };
  (await subscribe(0)).pause();
  const readers: { bytes: number; isRight: boolean }[] = [];
  for (let index = 0; index < SUBSCRIBERS; index++) {
    const reader = { bytes: 0, isRight: true };
    (await subscribe(index)).on('data', (chunk: Buffer) => {
      reader.isRight &&= chunk.equals(all.subarray(reader.bytes, reader.bytes + chunk.length));
      reader.bytes += chunk.length;
    });
    readers.push(reader);
  }
  const residentBytes = () =>
    Promise.all(
      cluster.ids.map(async (id) => {
        const metrics = await (await fetch(`${cluster.url(id)}/metrics`)).text();
        return Number(/^process_resident_memory_bytes\S* (\d+)/m.exec(metrics)?.[1]);
      }),
    );
  const publisher = new TestClient(ports[1] ?? 0);
  onTestFinished(() => publisher.close());
  const samples: Promise<number[]>[] = [];
  const startMs = performance.now();
  for (let index = 0; index < SECONDS * PER_SECOND; index++) {
    const aheadMs = startMs + (1000 * index) / PER_SECOND - performance.now();
    if (aheadMs > 0) await sleep(aheadMs);
    publisher.socket.write(encoded(['PUBLISH', 'news', textOf(index)]));
    if (index % ((SECONDS * PER_SECOND) / 10) === 0) samples.push(residentBytes());
  }
  await expect.poll(() => readers.filter(({ bytes, isRight }) => !isRight || bytes < all.length).length).toBe(0);
  const [, warm = [], ...later] = await Promise.all(samples);
  const growth = Math.max(...later.flatMap((sample) => sample.map((bytes, node) => bytes - (warm[node] ?? 0))));
  benchmarked('growth of memory beside a subscriber that reads nothing, in MiB', growth / 2 ** 20, GROWTH_MIB_MAX);
}, 900_000);
