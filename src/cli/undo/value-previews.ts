/** The beginnings of values, by which an operator recognises them. */
import { isUtf8 } from 'node:buffer';
import type { QuorateClient } from '../../client/quorate-client.ts';
import type { ReadPiece } from '../../client/values/collection.ts';
import { bufferOf } from '../../core/bytes.ts';
import type { BackedUpKey } from '../../features/backups/backed-up-keys.ts';
import { piecesOf } from '../data/dump-from-backup.ts';
import { contentsOf, type ExpiringContent, type LiveKey } from './live-key.ts';

export type Preview = ({ readonly beginning: string } | { readonly beginningBase64: string }) & {
  readonly truncated: boolean;
  readonly contentType: string;
  readonly expires: string | undefined;
};

const PREVIEW_BYTES = 60;

/** One for each sibling. */
export function previewsOf(found: BackedUpKey | undefined): readonly Preview[] {
  if (found?.pages === undefined) return contentsOf(found).map(previewOf);
  for (const piece of piecesOf(found)) return [previewOfPiece(piece)];
  return [];
}

/** Errors: ClientError. */
export async function livePreviews(
  client: QuorateClient,
  bucket: string,
  key: string,
  { contents }: LiveKey,
): Promise<readonly Preview[]> {
  if (contents !== undefined) return contents.map(previewOf);
  for await (const piece of client.collection(bucket, key).pieces({ r: 'quorum' })) return [previewOfPiece(piece)];
  return [];
}

export function describePreviews(previews: readonly Preview[]): string {
  const texts = previews.map((one) => {
    const text = 'beginning' in one ? JSON.stringify(one.beginning) : `base64 ${one.beginningBase64}`;
    return `${text}${one.truncated ? '...' : ''}${one.expires === undefined ? '' : ` until ${one.expires}`}`;
  });
  return texts.join(' and ') || 'nothing';
}

function previewOf({ value, contentType, expires }: Omit<ExpiringContent, 'meta'>): Preview {
  const first = bufferOf(value).subarray(0, PREVIEW_BYTES);
  // As a stream, the decoder holds back a character that is cut off.
  const beginning = isUtf8(value)
    ? { beginning: new TextDecoder('utf-8', { ignoreBOM: true }).decode(first, { stream: true }) }
    : { beginningBase64: first.toString('base64') };
  return { ...beginning, truncated: value.length > first.length, contentType, expires };
}

const previewOfPiece = ({ members, contentType, expires }: ReadPiece): Preview => ({
  ...previewOf({ value: Buffer.from(JSON.stringify(members)), contentType, expires }),
  truncated: true,
});
