/** The patches of `patch` and `merge`, as they are sent, and their result. */

import { badArgument } from '../client-error.ts';
import { badResponse, type NodeResponse } from '../requests/response.ts';
import { readResult, type ValueResult, type WrittenResult, writeResult } from './results.ts';
import { patchJson } from './stored-value.ts';

/** An operation of RFC 6902, or `increment`. `path` and `from` are JSON Pointers, such as `/items/0`. */
export type PatchOperation =
  | { readonly op: 'add' | 'replace' | 'test'; readonly path: string; readonly value: unknown }
  | { readonly op: 'remove'; readonly path: string }
  | { readonly op: 'move' | 'copy'; readonly path: string; readonly from: string }
  | {
      readonly op: 'increment';
      readonly path: string;
      readonly value: number;
      readonly min?: number | undefined;
      readonly max?: number | undefined;
    };

/** The fields to change (RFC 7396). Null removes a field, an object is merged, and a list replaces the old one. */
export type MergePatch<Document> = Document extends readonly unknown[]
  ? Document
  : Document extends object
    ? { readonly [Name in keyof Document]?: MergePatch<Document[Name]> | null | undefined }
    : Document;

/**
 * The new value. The kind `written` has none: the key has changed between the patch and its retry. `etag` and `fence`
 * are always those of this patch.
 */
export type PatchResult = (ValueResult | WrittenResult) & { readonly etag: string; readonly fence: number };

export type SentPatch =
  | { readonly op: 'patch'; readonly patch: readonly PatchOperation[] }
  | { readonly op: 'merge'; readonly patch: object };

/** Errors: {@link ClientError} `bad-body`. */
export function patchText({ op, patch }: SentPatch): string {
  const text = patchJson(patch);
  if (text.startsWith(op === 'patch' ? '[' : '{')) return text;
  // Any other merge patch would replace the whole value.
  const expected = op === 'patch' ? 'a list of operations (merge takes an object)' : 'an object (patch takes a list)';
  throw badArgument('bad-body', 'Bad patch', `${op}: expected ${expected}`);
}

/** `path`: for errors. */
export function patchResult(response: NodeResponse, path: string): PatchResult {
  const result =
    response.status === 204 ? ({ kind: 'written', ...writeResult(response) } as const) : readResult(response, path);
  const { kind, etag, fence } = result;
  if (etag === undefined || fence === undefined || kind === 'missing' || kind === 'siblings')
    throw badResponse(response, 'a patch without its ETag and fence');
  return Object.assign(result, { etag, fence });
}
