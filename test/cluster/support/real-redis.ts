/** A real Redis to compare with. `REDIS_SERVER` names another program than `redis-server`, and `REDIS_SEED` another seed. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { vi } from 'vitest';
import { encoded, TestClient } from '../../support/redis-server.ts';
import type { Command } from '../redis/redis-generators.ts';

const PROGRAM = process.env.REDIS_SERVER ?? 'redis-server';
export const SEED = Number(process.env.REDIS_SEED ?? 1);

export const isInstalled = spawnSync(PROGRAM, ['--version']).status === 0;
if (!isInstalled) console.warn(`skipped: ${PROGRAM} is not installed`);

export type RealRedis = Awaited<ReturnType<typeof startRealRedis>>;

export async function startRealRedis() {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-redis-'));
  const path = join(folder, 'redis.sock');
  const redis = spawn(PROGRAM, ['--port', '0', '--unixsocket', path, '--save', '', '--dir', folder], {
    stdio: 'ignore',
  });
  await vi.waitUntil(() => existsSync(path), 60_000);
  return {
    connect: () => new Client(0, connect(path)),
    async stop() {
      redis.kill();
      await once(redis, 'exit');
      await rm(folder, { recursive: true });
    },
  };
}

/**
 * Compares errors by their codes, and by their texts only where the script has written them.
 */
const comparable = (reply: string): string =>
  reply.replace(/^-(?:(.*mine.*?)(?: script: .*)?|(\S*).*)$/gim, (_, own, code) => `-${own ?? code}`);

/** Sends one command at a time: within a transaction, no other command can mark the end of its reply. */
export class Client extends TestClient {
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
