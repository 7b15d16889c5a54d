/**
 * Instruments a WebAssembly module with a step counter ("fuel"), so that any of its loops can be stopped. A hook of the
 * Lua interpreter would not do: a pattern may match for hours without reaching it, and a script can catch the error
 * that it raises.
 *
 * Every function and every iteration of a loop begins by decrementing the exported global {@link STEPS}, and traps if
 * none are left. Copying or filling memory costs a step per {@link BYTES_PER_STEP}. So a program stops at the same
 * point on every machine.
 */
import { invariant } from '../../../core/invariant.ts';

export const STEPS = 'steps';
const BYTES_PER_STEP = 64;

const SECTION = { type: 1, import: 2, function: 3, global: 6, export: 7, code: 10 } as const;
const HEADER_BYTES = 8;
const INT32 = 0x7f;
const FUNCTION_TYPE = 0x60;
const GLOBAL = 3;
const OP = {
  unreachable: 0x00,
  loop: 0x03,
  if: 0x04,
  end: 0x0b,
  branchTable: 0x0e,
  call: 0x10,
  callIndirect: 0x11,
  typedSelect: 0x1c,
  getLocal: 0x20,
  getGlobal: 0x23,
  setGlobal: 0x24,
  firstLoad: 0x28,
  lastStore: 0x3e,
  i32: 0x41,
  f32: 0x43,
  f64: 0x44,
  firstCalculation: 0x45,
  lastCalculation: 0xc4,
  lessOrEqual: 0x4c,
  subtract: 0x6b,
  shiftRight: 0x76,
  /** A prefix: the next number selects the instruction. */
  more: 0xfc,
} as const;
const NO_RESULT = 0x40;
/** Instructions with the prefix `more`. */
const MEMORY_COPY = 10;
const MEMORY_FILL = 11;

class Source {
  constructor(
    readonly bytes: Uint8Array,
    public at: number,
    readonly end: number,
  ) {}

  byte(): number {
    return this.bytes[this.at++] ?? 0;
  }

  number(): number {
    let value = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.byte();
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value >>> 0;
    }
  }

  numbers(count: number): void {
    for (let index = 0; index < count; index++) this.number();
  }

  part(length: number): Source {
    const start = this.at;
    this.at += length;
    return new Source(this.bytes, start, this.at);
  }
}

/** Lengths are filled in afterwards, in as many bytes as the greatest one takes. */
const LENGTH_BYTES = 5;

class Output {
  private length = 0;

  constructor(private readonly bytes: Uint8Array) {}

  add(...bytes: readonly number[]): void {
    this.bytes.set(bytes, this.length);
    this.length += bytes.length;
  }

  copy({ bytes }: Source, from: number, to: number): void {
    this.bytes.set(bytes.subarray(from, to), this.length);
    this.length += to - from;
  }

  sized(write: () => void): void {
    const start = this.length;
    this.length += LENGTH_BYTES;
    write();
    const length = this.length - start - LENGTH_BYTES;
    for (let index = 0; index < LENGTH_BYTES; index++)
      this.bytes[start + index] = ((length >>> (7 * index)) & 0x7f) | (index < LENGTH_BYTES - 1 ? 0x80 : 0);
  }

  get all(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }
}

function leb(value: number): readonly number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...leb(value >>> 7)];
}

type Patch = (code: Buffer) => Buffer;

/**
 * Returns the module with a step counter. It must only import functions, and use neither exceptions nor vectors.
 * `patch` may change the code of each function first.
 */
export function metered(module: Uint8Array, patch: Patch = (code) => code): Uint8Array {
  const sections = new Map<number, Source>();
  const all = new Source(module, HEADER_BYTES, module.length);
  while (all.at < all.end) sections.set(all.byte(), all.part(all.number()));
  const section = (id: number): Source => {
    const { bytes, at, end } = sections.get(id) ?? new Source(new Uint8Array(1), 0, 1);
    return new Source(bytes, at, end);
  };
  const hasAll = [SECTION.function, SECTION.global, SECTION.export].every((id) => sections.has(id));
  invariant(hasAll, 'the module has functions, globals and exports, so that one more of each has a place');
  const steps = leb(section(SECTION.global).number());
  const functions = section(SECTION.import).number() + section(SECTION.function).number();
  const copyType = leb(typeOfCopy(section(SECTION.type)));
  const added: Readonly<Record<number, readonly number[]>> = {
    [SECTION.function]: [...copyType, ...copyType],
    [SECTION.global]: [INT32, 1, OP.i32, 0, OP.end],
    [SECTION.export]: [STEPS.length, ...Buffer.from(STEPS), GLOBAL, ...steps],
  };
  const out = new Output(new Uint8Array(4 * module.length));
  out.copy(all, 0, HEADER_BYTES);
  for (const id of sections.keys()) {
    const source = section(id);
    const more = added[id];
    out.add(id);
    out.sized(() => {
      if (id === SECTION.code) return new MeteredCode(out, steps, functions).section(source, patch);
      if (more !== undefined) out.add(...leb(source.number() + (id === SECTION.function ? 2 : 1)));
      out.copy(source, source.at, source.end);
      out.add(...(more ?? []));
    });
  }
  return out.all;
}

/** Returns the index of the function type with three numbers and no result. */
function typeOfCopy(types: Source): number {
  const count = types.number();
  for (let index = 0; index < count; index++) {
    invariant(types.byte() === FUNCTION_TYPE, 'all types are those of functions');
    const parameters = types.part(types.number());
    const results = types.number();
    types.part(results);
    const isOfNumbers = types.bytes.subarray(parameters.at, parameters.end).every((type) => type === INT32);
    if (parameters.end - parameters.at === 3 && isOfNumbers && results === 0) return index;
  }
  throw new Error('the module has no function with the parameters of a copy');
}

class MeteredCode {
  /** The code at the start of loops and functions. */
  private readonly count: readonly number[];

  constructor(
    private readonly out: Output,
    private readonly steps: readonly number[],
    /** The first unused function index. */
    private readonly functions: number,
  ) {
    const trap = [OP.getGlobal, ...steps, OP.i32, 0, OP.lessOrEqual, OP.if, NO_RESULT, OP.unreachable, OP.end];
    this.count = [...trap, OP.getGlobal, ...steps, OP.i32, 1, OP.subtract, OP.setGlobal, ...steps];
  }

  section(source: Source, patch: Patch): void {
    const { out } = this;
    const count = source.number();
    out.add(...leb(count + 2));
    for (let index = 0; index < count; index++) {
      const { bytes, at, end } = source.part(source.number());
      const code = patch(Buffer.from(bytes.subarray(at, end)));
      out.sized(() => this.body(new Source(code, 0, code.length)));
    }
    out.sized(() => this.charged(MEMORY_COPY, 0, 0));
    out.sized(() => this.charged(MEMORY_FILL, 0));
  }

  /** Emits a function that replaces a memory instruction, and charges for the bytes in its third parameter. */
  private charged(...instruction: readonly number[]): void {
    const { out, steps } = this;
    out.add(0, OP.getGlobal, ...steps, OP.getLocal, 2, OP.i32, Math.log2(BYTES_PER_STEP), OP.shiftRight);
    out.add(OP.subtract, OP.setGlobal, ...steps);
    out.add(OP.getLocal, 0, OP.getLocal, 1, OP.getLocal, 2, OP.more, ...instruction, OP.end);
  }

  private body(source: Source): void {
    const { out, functions } = this;
    let copied = source.at;
    const put = (bytes: readonly number[], start = source.at): void => {
      out.copy(source, copied, start);
      out.add(...bytes);
      copied = source.at;
    };
    for (let locals = source.number(); locals > 0; locals--) {
      source.number();
      source.byte();
    }
    put(this.count);
    while (source.at < source.end) {
      const start = source.at;
      const instruction = source.byte();
      const kind = instruction === OP.more ? source.number() : undefined;
      skipOperands(source, instruction, kind);
      if (instruction === OP.loop) put(this.count);
      if (kind === MEMORY_COPY) put([OP.call, ...leb(functions)], start);
      if (kind === MEMORY_FILL) put([OP.call, ...leb(functions + 1)], start);
    }
    out.copy(source, copied, source.end);
  }
}

const WITH_NONE: readonly number[] = [0x00, 0x01, 0x05, 0x0b, 0x0f, 0x1a, 0x1b, 0xd1];
/** Blocks, branches, calls, variables, sizes of memory, constants, references. */
const WITH_ONE: readonly number[] = [
  0x02, 0x03, 0x04, 0x0c, 0x0d, 0x10, 0x20, 0x21, 0x22, 0x23, 0x24, 0x25, 0x26, 0x3f, 0x40, 0x41, 0x42, 0xd0, 0xd2,
];
const OTHER = 3;
/** Number of operands by instruction, or {@link OTHER}. */
const OPERANDS = Uint8Array.from({ length: 256 }, (_, instruction) => {
  if (WITH_ONE.includes(instruction)) return 1;
  if (instruction === OP.callIndirect || (instruction >= OP.firstLoad && instruction <= OP.lastStore)) return 2;
  const isCalculation = instruction >= OP.firstCalculation && instruction <= OP.lastCalculation;
  return isCalculation || WITH_NONE.includes(instruction) ? 0 : OTHER;
});

/** See section 5.4 of the WebAssembly Core Specification 2.0. */
function skipOperands(source: Source, instruction: number, kind: number | undefined): void {
  const count = OPERANDS[instruction] ?? OTHER;
  if (count !== OTHER) return source.numbers(count);
  if (instruction === OP.branchTable) return source.numbers(source.number() + 1);
  if (instruction === OP.typedSelect) return source.numbers(source.number());
  if (instruction === OP.f32) return void source.part(4);
  if (instruction === OP.f64) return void source.part(8);
  invariant(kind !== undefined && kind <= MEMORY_FILL, `an instruction that is not known: ${instruction}`);
  // Conversions have no operands, and copies have two.
  if (kind >= 8) source.numbers(kind === 8 || kind === MEMORY_COPY ? 2 : 1);
}
