import { expect, it } from 'vitest';
import { Instance, Module, RuntimeError } from '../../../platform/system/web-assembly.ts';
import { metered, STEPS } from './metered-module.ts';

/** `spin` loops forever, and `fill` fills memory: address, byte, length. */
const MODULE = [
  ...[0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
  ...[1, 10, 2, 0x60, 0, 0, 0x60, 3, 0x7f, 0x7f, 0x7f, 0],
  ...[3, 3, 2, 0, 1],
  ...[5, 3, 1, 0, 1],
  ...[6, 6, 1, 0x7f, 0, 0x41, 0, 0x0b],
  ...[7, 15, 2, 4, ...Buffer.from('spin'), 0, 0, 4, ...Buffer.from('fill'), 0, 1],
  ...[10, 21, 2, 7, 0, 0x03, 0x40, 0x0c, 0, 0x0b, 0x0b],
  ...[11, 0, 0x20, 0, 0x20, 1, 0x20, 2, 0xfc, 11, 0, 0x0b],
];

it('every call, turn of a loop and 64 bytes of memory are a step, and none are left in the end', () => {
  const module = new Module(metered(Uint8Array.from(MODULE)));
  const {
    spin,
    fill,
    [STEPS]: steps,
  } = new Instance(module, {}).exports as {
    spin(): void;
    fill(address: number, byte: number, length: number): void;
    [STEPS]: { value: number };
  };
  steps.value = 1000;
  fill(0, 1, 6400);
  expect(steps.value).toBe(899);
  expect(spin).toThrow(RuntimeError);
  expect(steps.value).toBe(0);
  expect(() => fill(0, 1, 1)).toThrow(RuntimeError);
});
