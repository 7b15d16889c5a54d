/** Prepares a worker of Vitest. These are no flags of its command line, because programs under test inherit those. */
import { register } from 'node:module';
import { setFlagsFromString } from 'node:v8';

// Vitest evaluates setup files again for each test file.
if (!globalThis.quorateIsSetUp) {
  globalThis.quorateIsSetUp = true;
  register('./typescript-hooks.mjs', import.meta.url);
  // Each test takes new paths, so V8 optimises the same code again and again. Without inlining that is much cheaper.
  setFlagsFromString('--no-turbo-inlining');
}
