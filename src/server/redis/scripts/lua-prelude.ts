/**
 * The Lua code that runs once, before all scripts, and replaces what the interpreter does differently from Redis. All
 * files are read at the start, because an upgrade may replace them before the first script.
 */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { assetUrl } from '../../../platform/system/asset-url.ts';
import { REDIS_VERSION } from '../discovery/redis-version.ts';
import { DEPTH_MAX } from './lua-values.ts';

const luaFile = (name: string): Buffer => readFileSync(assetUrl(`server/redis/scripts/lua/${name}`));

/** Only the build has this file. `imports` in package.json finds it there, also for tests that run the sources. */
export const INTERPRETER = readFileSync(createRequire(import.meta.url).resolve('#lua-interpreter'));

const chunk = (name: string, ...args: readonly unknown[]) => [luaFile(name).toString('latin1'), ...args.map(String)];

/** The `ARGV` of {@link LOAD} for each file, in order. */
export const PRELUDE: readonly (readonly string[])[] = [
  chunk('random.lua'),
  chunk('struct.lua'),
  chunk('redis-api.lua', REDIS_VERSION, versionNumber(REDIS_VERSION), DEPTH_MAX),
  chunk('wide-integers.lua'),
];

/** Encodes each part of the version as one byte. */
function versionNumber(version: string): number {
  return version.split('.').reduce((number, part) => 256 * number + Number(part), 0);
}

export const LOAD = Buffer.from("assert(loadstring(ARGV[1], '=prelude'))(unpack(ARGV, 2))");

export const RUN = Buffer.from('return run_script()');

/** The tables that the prelude changes, and that scripts must not change. */
export const PROTECTED: readonly string[] = ['_G', 'redis', 'string', 'struct', 'math'];
