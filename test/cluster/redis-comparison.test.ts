/**
 * Differential test: generated scripts and transactions get the same replies as from a real Redis, and leave the same
 * value. `REDIS_SERVER` names another program than `redis-server`, and `REDIS_SEED` another seed.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { encoded, startRedis, TestClient } from '../support/redis-server.ts';
import { type Command, INSPECT, SCRIPTS, type Sent, TRANSACTIONS } from './redis-generators.ts';

const PROGRAM = process.env.REDIS_SERVER ?? 'redis-server';
const SEED = Number(process.env.REDIS_SEED ?? 1);
const CONVERSATIONS = 300;

const isInstalled = spawnSync(PROGRAM, ['--version']).status === 0;
if (!isInstalled) console.warn(`skipped: ${PROGRAM} is not installed`);

/**
 * Compares errors by their codes, and by their texts only where the script has written them.
 */
const comparable = (reply: string): string =>
  reply.replace(/^-(?:(.*mine.*?)(?: script: .*)?|(\S*).*)$/gim, (_, own, code) => `-${own ?? code}`);

/** Sends one command at a time: within a transaction, no other command can mark the end of its reply. */
class Client extends TestClient {
  async send(command: Command): Promise<string> {
    this.socket.write(encoded(command), 'latin1');
    return comparable(await this.reply());
  }

  private async reply(): Promise<string> {
    const line = await this.until('\r\n');
    const [type = '', count] = [line[0], Number(line.slice(1))];
    let text = `${line}\n`;
    if ('$='.includes(type)) while (text.length < line.length + count + 2) text += `${await this.until('\r\n')}\r\n`;
    if ('*~%'.includes(type))
      for (let left = type === '%' ? 2 * count : count; left > 0; left--) text += await this.reply();
    return text;
  }
}

describe.skipIf(!isInstalled)('compared with Redis', () => {
  let folder: string;
  let redis: ChildProcess;
  let quorate: Awaited<ReturnType<typeof startRedis>>;
  const socketPath = (): string => join(folder, 'redis.sock');

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-redis-'));
    redis = spawn(PROGRAM, ['--port', '0', '--unixsocket', socketPath(), '--save', '', '--dir', folder], {
      stdio: 'ignore',
    });
    quorate = await startRedis();
    await vi.waitUntil(() => existsSync(socketPath()), 60_000);
  });

  afterAll(async () => {
    redis.kill();
    await Promise.all([once(redis, 'exit'), quorate.server.close()]);
    await rm(folder, { recursive: true });
  });

  /** Returns the first reply that differs. */
  async function differenceIn(conversation: readonly Sent[], ours: readonly Client[], theirs: readonly Client[]) {
    const all: readonly Sent[] = [[1, ['DEL', 'k']], ...conversation, [1, INSPECT]];
    let difference: object | undefined;
    for (const [index, [connection, command]] of all.entries()) {
      const [actual, expected] = await Promise.all([ours, theirs].map((clients) => clients[connection]?.send(command)));
      if (actual !== expected && index > 0) difference ??= { sent: all.slice(0, index + 1), actual, expected };
    }
    return difference;
  }

  describe.each(['2', '3'])('in RESP%s', (version) => {
    it.each([
      ['scripts', SCRIPTS],
      ['transactions', TRANSACTIONS],
    ])('%s have the same results', async (_, conversations) => {
      const ours = [0, 1].map(() => new Client(quorate.port));
      const theirs = [0, 1].map(() => new Client(0, connect(socketPath())));
      try {
        for (const client of [...ours, ...theirs]) await client.send(['HELLO', version]);
        const differences: object[] = [];
        for (const conversation of fc.sample(conversations, {
          seed: 10 * SEED + Number(version),
          numRuns: CONVERSATIONS,
        })) {
          const difference = await differenceIn(conversation, ours, theirs);
          if (difference !== undefined) differences.push(difference);
        }
        expect(differences.slice(0, 3)).toEqual([]);
      } finally {
        for (const client of [...ours, ...theirs]) client.close();
      }
    });
  });
});
