/** A patch of a JSON value, as the key's proposer applies it. Its result is a plain put. */

import { ByteReader, ByteWriter, bufferOf, DecodeError } from '../../../core/bytes.ts';
import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import type { CurrentValue, Update, Updated } from '../../../core/key-change.ts';
import { applyPatch } from '../../../core/patches/apply-patch.ts';
import { expectedJson, parseSpan } from '../../../core/patches/json-nodes.ts';
import { PATCH_BYTES_MAX, PATCH_FORMATS, type Patch, uncheckedPatch } from '../../../core/patches/patch.ts';
import type { UpdateSettings } from './increment-update.ts';

/** The first byte of the input. Touches, increments and Redis commands have 0 to 3. */
const PATCH = 4;
const NO_REPLY = new Uint8Array(0);

/** The index of a code is its number in a reply. */
const REFUSAL_CODES = ['not-found', 'wrong-type', 'value-too-large', 'patch-failed'] as const;

/** Why a patch has changed nothing. It travels as the update's reply, so the value need not. */
export interface PatchRefusal {
  readonly code: (typeof REFUSAL_CODES)[number];
  readonly reason: string;
  /** The index of the operation, for `patch-failed`. */
  readonly operation?: number;
}

export interface PatchSettings extends UpdateSettings {
  /** `string`, or the type of a Redis collection. */
  readonly typeOf: (contentType: string) => string;
}

/**
 * A patch that succeeds always writes, even the same value: without a receipt, a late attempt could undo a later write
 * (rule atomic-updates).
 */
export class PatchUpdate implements Update {
  readonly kind = 'update';
  readonly input: Uint8Array;
  readonly digest: number;
  private latest: { readonly before: Uint8Array; readonly result: Uint8Array | PatchRefusal } | undefined;

  constructor(
    private readonly settings: PatchSettings,
    readonly patch: Patch,
    private readonly keepsTtl: boolean,
  ) {
    const format = PATCH_FORMATS.indexOf(patch.format);
    this.input = new ByteWriter().u8(PATCH).u8(format).u8(Number(keepsTtl)).string(patch.text).copy();
    this.digest = settings.checksum32(this.input) >>> 0;
  }

  /** Undefined for the input of another update. Errors: DecodeError. */
  static read(settingsOf: () => PatchSettings, input: Uint8Array): PatchUpdate | undefined {
    const source = new ByteReader(input);
    if (source.u8() !== PATCH) return undefined;
    const [format, keepsTtl, text] = [PATCH_FORMATS[source.u8()], source.u8() === 1, source.string()];
    source.end();
    if (format === undefined) throw new DecodeError('a patch of an unknown format');
    return new PatchUpdate(settingsOf(), uncheckedPatch(format, text), keepsTtl);
  }

  apply(before: CurrentValue | undefined): Updated {
    if (before === undefined) return this.refused({ code: 'not-found', reason: 'the key does not exist' });
    const value = this.patchedValue(before);
    if (!(value instanceof Uint8Array)) return this.refused(value);
    const { contentType, meta, expiresMs = UNLIMITED } = before;
    const lifeMs = this.keepsTtl ? expiresMs : undefined;
    return { change: { kind: 'put', value, contentType, meta }, lifeMs, reply: NO_REPLY, shortReply: this.digest };
  }

  /** Remembers its latest result, so that this work can be done ahead of the round. */
  patchedValue({ value, contentType }: CurrentValue): Uint8Array | PatchRefusal {
    const type = this.settings.typeOf(contentType);
    if (type !== 'string') return { code: 'wrong-type', reason: `the key holds a Redis ${type}: expected JSON` };
    if (value.length > PATCH_BYTES_MAX)
      return { code: 'value-too-large', reason: `a patch changes only values of up to ${PATCH_BYTES_MAX} bytes` };
    if (this.latest === undefined || !bufferOf(value).equals(this.latest.before))
      this.latest = { before: value, result: this.compute(value) };
    return this.latest.result;
  }

  private compute(value: Uint8Array): Uint8Array | PatchRefusal {
    const text = bufferOf(value).toString();
    const json = Buffer.from(text).equals(value) ? parseSpan(text) : undefined;
    if (json === undefined) return { code: 'wrong-type', reason: `the key holds no JSON: ${expectedJson(text)}` };
    const result = applyPatch(this.patch, json);
    if (typeof result !== 'string') return { code: 'patch-failed', ...result };
    const patched = Buffer.from(result);
    // As with a put, a value above a limit that was lowered later may shrink step by step.
    const bytesMax = Math.max(value.length, Math.min(PATCH_BYTES_MAX, this.settings.valueBytesMax));
    if (patched.length <= bytesMax) return patched;
    return { code: 'value-too-large', reason: `the patched value would be over ${bytesMax} bytes` };
  }

  private refused({ code, reason, operation = 0 }: PatchRefusal): Updated {
    const reply = new ByteWriter().u8(REFUSAL_CODES.indexOf(code)).varint(operation).string(reason).copy();
    return { change: undefined, lifeMs: undefined, reply, shortReply: this.digest };
  }
}

/** Errors: DecodeError. */
export function readRefusal(reply: Uint8Array): PatchRefusal {
  const source = new ByteReader(reply);
  const [code, operation, reason] = [REFUSAL_CODES[source.u8()], source.varint(), source.string()];
  if (code === undefined) throw new DecodeError('an unknown refusal of a patch');
  return code === 'patch-failed' ? { code, reason, operation } : { code, reason };
}
