/** llhttp as WebAssembly: its functions, and its memory. See vendor/README.md. */
import { invariant } from '../../core/invariant.ts';
import { Instance, Module } from '../web-assembly.ts';
import { LLHTTP_BASE64 } from './vendor/llhttp-wasm.ts';

type Pointer = number;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  malloc(bytes: number): Pointer;
  llhttp_alloc(type: number): Pointer;
  llhttp_free(parser: Pointer): void;
  llhttp_reset(parser: Pointer): void;
  llhttp_execute(parser: Pointer, data: Pointer, length: number): number;
  llhttp_get_error_pos(parser: Pointer): Pointer;
  llhttp_get_method(parser: Pointer): number;
  llhttp_get_http_major(parser: Pointer): number;
  llhttp_get_http_minor(parser: Pointer): number;
  llhttp_message_needs_eof(parser: Pointer): number;
  llhttp_method_name(method: number): Pointer;
  llhttp_errno_name(code: number): Pointer;
}

export type HeadPart = 'target' | 'name' | 'value';

/** Receives what llhttp finds, as offsets into the input. No method may throw, or parse anything. */
export interface Listener {
  onBegin(): void;
  /** A part that spans two inputs is reported once for each. */
  onHeadPart(part: HeadPart, start: number, end: number): void;
  onHeadEnd(keepsAlive: boolean, status: number): void;
  onBody(start: number, end: number): void;
  onEnd(): void;
}

/** The most that one call parses. */
const INPUT_BYTES = 64 * 1024;
const TYPES = { request: 1, response: 2 } as const;
const HPE_OK = 0;
const HPE_PAUSED = 21;

/** Set during `llhttp_execute`. */
let listener: Listener | undefined;

const headPart = (part: HeadPart) => (_: Pointer, at: Pointer, length: number) => {
  listener?.onHeadPart(part, at - input, at - input + length);
  return HPE_OK;
};

const callbacks = {
  wasm_on_message_begin: () => {
    listener?.onBegin();
    return HPE_OK;
  },
  wasm_on_url: headPart('target'),
  wasm_on_status: () => HPE_OK,
  wasm_on_header_field: headPart('name'),
  wasm_on_header_value: headPart('value'),
  wasm_on_headers_complete: (_: Pointer, status: number, _isUpgrade: number, keepsAlive: number) => {
    listener?.onHeadEnd(keepsAlive !== 0, status);
    return HPE_OK;
  },
  wasm_on_body: (_: Pointer, at: Pointer, length: number) => {
    listener?.onBody(at - input, at - input + length);
    return HPE_OK;
  },
  wasm_on_message_complete: () => {
    listener?.onEnd();
    return HPE_PAUSED;
  },
};

const code = new Module(Buffer.from(LLHTTP_BASE64, 'base64'));
const wasm = new Instance(code, { env: callbacks }).exports as Exports;
const input = wasm.malloc(INPUT_BYTES);
let memory = Buffer.from(wasm.memory.buffer);
const methodNames: string[] = [];

const textAt = (at: Pointer): string => memory.toString('latin1', at, memory.indexOf(0, at));

/** The bytes are not HTTP. The message is llhttp's name of the error, such as `HPE_INVALID_METHOD`. */
export class ParseError extends Error {
  override readonly name = 'ParseError';
}

/** One parser of requests or of responses, in llhttp's strict mode. */
export class Llhttp {
  private pointer: Pointer;

  constructor(
    type: keyof typeof TYPES,
    private readonly listener: Listener,
  ) {
    this.pointer = wasm.llhttp_alloc(TYPES[type]);
    // The allocation may have grown the memory, which detaches its views.
    if (memory.length === 0) memory = Buffer.from(wasm.memory.buffer);
  }

  /** Parses no further than the end of a message. Returns the number of bytes used. Errors: {@link ParseError}. */
  execute(bytes: Buffer): number {
    const { pointer } = this;
    invariant(pointer !== 0, 'a parser is not used after it was freed');
    const length = Math.min(bytes.length, INPUT_BYTES);
    memory.set(length === bytes.length ? bytes : bytes.subarray(0, length), input);
    listener = this.listener;
    const result = wasm.llhttp_execute(pointer, input, length);
    listener = undefined;
    if (result === HPE_OK) return length;
    if (result !== HPE_PAUSED) throw new ParseError(textAt(wasm.llhttp_errno_name(result)));
    return wasm.llhttp_get_error_pos(pointer) - input;
  }

  /** Call it after each message. Whatever that asked for, no other protocol follows. */
  reset(): void {
    wasm.llhttp_reset(this.pointer);
  }

  get method(): string {
    const number = wasm.llhttp_get_method(this.pointer);
    methodNames[number] ??= textAt(wasm.llhttp_method_name(number));
    return methodNames[number];
  }

  get isHttp11(): boolean {
    return wasm.llhttp_get_http_major(this.pointer) === 1 && wasm.llhttp_get_http_minor(this.pointer) === 1;
  }

  /** Whether the body of the current response ends only with its connection. */
  get needsEof(): boolean {
    return wasm.llhttp_message_needs_eof(this.pointer) !== 0;
  }

  free(): void {
    if (this.pointer !== 0) wasm.llhttp_free(this.pointer);
    this.pointer = 0;
  }
}
