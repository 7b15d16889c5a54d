/** The types of WebAssembly that this package needs. Node.js 20 lacks them, and the browser's bring the whole DOM. */
export interface WasmModule {
  readonly isModule: true;
}

interface WebAssemblyApi {
  readonly Module: {
    new (bytes: Uint8Array): WasmModule;
    imports(module: WasmModule): readonly { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (
    module: WasmModule,
    imports: Readonly<Record<string, Readonly<Record<string, unknown>>>>,
  ) => { readonly exports: unknown };
  /** A trap, such as an out-of-bounds memory access or an `unreachable` instruction. */
  readonly RuntimeError: new () => Error;
}

export const { Module, Instance, RuntimeError } = (globalThis as unknown as { readonly WebAssembly: WebAssemblyApi })
  .WebAssembly;
