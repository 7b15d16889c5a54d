/**
 * The Lua interpreter of Redis, as WebAssembly. It has access only to its host, and starts each script with identical
 * memory. So the same script with the same arguments has the same result on every node, whatever ran before.
 */

import { Instance, Module, type WasmModule } from '../../../platform/system/web-assembly.ts';
import { INTERPRETER, LOAD, PRELUDE, PROTECTED } from './lua-prelude.ts';
import { encodeArgs } from './lua-values.ts';
import { metered, STEPS } from './metered-module.ts';
import { withRedisRandom } from './redis-random.ts';

/** The functions that scripts call. An exception ends the script immediately: no script can catch it. */
export interface LuaHost {
  /** Handles `redis.call`. The arguments are valid only during the call. See lua-values.ts for the encoding. */
  call(args: Buffer): Buffer;
  /** Called when the script selects replies in RESP3, or in RESP2 again. */
  setVersion(version: number): void;
  sha1(text: Buffer): string;
}

export class OutOfSteps extends Error {}

/** Lua has tried to end the process, as it does after an error outside of the script. */
export class Panic extends Error {}

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly __indirect_function_table: { get(index: number): (first: number, second: number) => void };
  readonly [STEPS]: { value: number };
  __wasm_call_ctors(): void;
  init(): number;
  set_compat(flags: number): void;
  set_limits(fuel: number, replyBytes: number, argBytes: number): void;
  eval_with_args(
    result: number,
    text: number,
    textLength: number,
    args: number,
    argsLength: number,
    keys: number,
  ): void;
  alloc(length: number): number;
  free_mem(address: number): void;
  setThrew(isThrown: number, value: number): void;
  _emscripten_stack_restore(address: number): void;
  _emscripten_stack_alloc(length: number): number;
  emscripten_stack_get_current(): number;
}

/** A `longjmp` out of C functions. It ends where {@link LuaMachine.invoke} called one of them. */
const JUMP = new Error('a jump within Lua');
/** Enables the library `os`, of which Redis has the clock. Here, the clock always returns 0. */
const WITH_OS = 2;
/** Offset of a Lua table's `readonly` flag, an extension by Redis. */
const FLAG_OFFSET = 8;
const STACK_BYTES = 64 * 1024;
/** The lowest part of that stack, which must stay unused. It is larger than the frames of recursive functions. */
const GUARD = new Uint8Array(4096);
const STEPS_AT_START = 2 ** 30;
const FUEL_MAX = 2 ** 32 - 1;

export class LuaMachine {
  private readonly exports: Exports;
  private readonly stack: number;
  private readonly fresh: Uint8Array;
  private host: LuaHost | undefined;

  constructor(module: WasmModule) {
    const panic = () => {
      throw new Panic('Lua attempted a system call');
    };
    const known: Readonly<Record<string, (...args: number[]) => unknown>> = {
      host_redis_call: (result, from, length) => this.call(result, from, length),
      host_redis_pcall: (result, from, length) => this.call(result, from, length),
      host_sha1hex: (result, from = 0, length = 0) =>
        this.give(result, Buffer.from(this.host?.sha1(this.bytes(from, length)) ?? '')),
      host_redis_setresp: (version = 2) => this.host?.setVersion(version),
      // No properties: the prelude adds them.
      host_redis_props: (result) => this.give(result, new Uint8Array(4)),
      host_redis_log: () => {},
      invoke_vii: (index, first, second) => this.invoke(index, first, second),
      _emscripten_throw_longjmp: () => {
        throw JUMP;
      },
      emscripten_resize_heap: () => 0,
      clock_time_get: (_clock, _precision, result = 0) => {
        this.bytes(result, 8).fill(0);
        return 0;
      },
    };
    const imports: Record<string, Record<string, unknown>> = {};
    for (const { module: from, name } of Module.imports(module)) {
      imports[from] ??= {};
      imports[from][name] = known[name] ?? panic;
    }
    this.exports = new Instance(module, imports).exports as unknown as Exports;
    const { exports } = this;
    exports[STEPS].value = STEPS_AT_START;
    exports.__wasm_call_ctors();
    exports.set_compat(WITH_OS);
    exports.set_limits(FUEL_MAX, 0, 0);
    if (exports.init() !== 0) throw new Error('cannot start the Lua interpreter');
    this.stack = exports.emscripten_stack_get_current();
    this.extend();
    // The heap starts after the stack.
    const memory = new Uint8Array(exports.memory.buffer);
    let end = Math.ceil(this.stack / BLOCK.length) * BLOCK.length;
    while (!isEmpty(memory, end)) end += BLOCK.length;
    this.fresh = memory.slice(0, end);
  }

  /**
   * Runs the script. `steps` is its limit. Returns its reply and the steps that are left. Errors: {@link OutOfSteps},
   * those of the host, and others if it exceeds the limits of the machine.
   */
  run(text: Uint8Array, args: Uint8Array, keys: number, steps: number, host: LuaHost | undefined) {
    const counter = this.exports[STEPS];
    this.clean();
    counter.value = steps;
    this.host = host;
    try {
      const reply = this.evaluate(text, args, keys);
      this.checkStack();
      return { reply, steps: counter.value };
    } catch (error) {
      throw counter.value <= 0 ? new OutOfSteps() : error;
    } finally {
      this.host = undefined;
    }
  }

  charge(steps: number): void {
    const counter = this.exports[STEPS];
    counter.value = Math.max(0, Math.floor(counter.value - steps));
    if (counter.value === 0) throw new OutOfSteps();
  }

  private evaluate(text: Uint8Array, args: Uint8Array, keys: number): Buffer {
    const { exports } = this;
    exports._emscripten_stack_restore(this.stack);
    const result = exports._emscripten_stack_alloc(16);
    exports.eval_with_args(result, this.put(text), text.length, this.put(args), args.length, keys);
    const [address = 0, length = 0] = new Uint32Array(exports.memory.buffer, result, 2);
    return Buffer.from(this.bytes(address, length));
  }

  /** An overflow of the stack of C does not trap: it overwrites the data below, and the reply may be anything. */
  private checkStack(): void {
    if (!this.bytes(this.stack - STACK_BYTES, GUARD.length).equals(GUARD)) throw new RangeError('the stack is full');
  }

  /** Runs the prelude. It changes tables that a flag protects, as in Redis. */
  private extend(): void {
    const addresses = Buffer.from(`return ${PROTECTED.map((name) => `tostring(${name})`).join(' .. ')}`);
    const tables =
      this.evaluate(addresses, encodeArgs([]), 0)
        .toString('latin1')
        .match(/0x[0-9a-f]+/g) ?? [];
    const flags = tables.map((address) => new Int32Array(this.exports.memory.buffer, Number(address) + FLAG_OFFSET, 1));
    if (flags.length !== PROTECTED.length || flags.some(([flag]) => flag !== 1))
      throw new Error('Lua tables have an unexpected memory layout');
    for (const flag of flags) flag[0] = 0;
    for (const chunk of PRELUDE) {
      const reply = this.evaluate(LOAD, encodeArgs(chunk), 0);
      if (reply.some((byte) => byte !== 0))
        throw new Error(`the prelude of Lua has failed: ${reply.toString('latin1')}`);
    }
    for (const flag of flags) flag[0] = 1;
  }

  /** Restores the initial memory, so that nothing of the last script is left. The blocks it used are contiguous. */
  private clean(): void {
    const memory = new Uint8Array(this.exports.memory.buffer);
    memory.set(this.fresh);
    for (let at = this.fresh.length; at < memory.length && !isEmpty(memory, at); at += BLOCK.length)
      memory.fill(0, at, at + BLOCK.length);
  }

  private call(result = 0, from = 0, length = 0): void {
    if (this.host !== undefined) this.give(result, this.host.call(this.bytes(from, length)));
  }

  private bytes(from: number, length: number): Buffer {
    return Buffer.from(this.exports.memory.buffer, from >>> 0, length >>> 0);
  }

  private put(bytes: Uint8Array): number {
    const address = this.exports.alloc(Math.max(1, bytes.length));
    if (address === 0) throw new RangeError('no memory is left');
    this.bytes(address, bytes.length).set(bytes);
    return address;
  }

  /** Copies the bytes into Lua's memory, and stores their address and length at `result`. */
  private give(result = 0, bytes: Uint8Array): void {
    new Uint32Array(this.exports.memory.buffer, result, 2).set([this.put(bytes), bytes.length]);
  }

  /** Calls a C function that may exit by `longjmp`. */
  private invoke(index = 0, first = 0, second = 0): void {
    const { exports } = this;
    const stack = exports.emscripten_stack_get_current();
    try {
      exports.__indirect_function_table.get(index)(first, second);
    } catch (error) {
      if (error !== JUMP) throw error;
      exports._emscripten_stack_restore(stack);
      exports.setThrew(1, 0);
    }
  }
}

const BLOCK = new Uint8Array(64 * 1024);
const isEmpty = (memory: Uint8Array, at: number): boolean =>
  Buffer.compare(memory.subarray(at, at + BLOCK.length), BLOCK) === 0;

/** Takes some milliseconds, so it is called for the first script. */
export function loadLua(): LuaMachine {
  return new LuaMachine(new Module(metered(INTERPRETER, withRedisRandom)));
}
