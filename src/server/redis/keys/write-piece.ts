import { createHash } from 'node:crypto';
import { keepingUndo } from '../../../features/backups/changes/marks.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { WritePiece } from '../../serving/piece-write.ts';
import { valueBytesMax } from '../../serving/value-limit.ts';
import { Failure, isWrongType } from '../protocol/reply.ts';
import { isTooLarge } from '../protocol/size-errors.ts';
import { ADDPIECE, argumentsOf } from './add-piece.ts';
import { updateOf } from './update.ts';
import { decodeReplies } from './update-replies.ts';

const NOT_APPLIED = { outcome: 'not_applied', retryable: false } as const;

/** Sends the piece to the key's coordinator, and turns its error reply into an error. */
export const writePiece: WritePiece = async (service, { piece, replaces, ttlMs, ...request }) => {
  const args = [replaces ? 'REPLACE' : 'ADD', String(ttlMs ?? ''), ...argumentsOf(piece)];
  const steps = [{ name: 'ADDPIECE', command: ADDPIECE, args }];
  const change = updateOf(steps, { version: 2, seed: 0 }, valueBytesMax(service, request.bucket));
  const idempotencyKey = request.idempotencyKey && keyOfUpdate(request.idempotencyKey, change.input);
  const result = await service.api.keys.write({ ...request, change, idempotencyKey });
  // Only a write that was applied can have lost its reply.
  const [reply] = result.updated?.reply === undefined ? [] : decodeReplies(result.updated.reply);
  if (reply instanceof Failure) throw errorOf(reply);
  return result;
};

/** An update's receipt has no hash of the request. Without this one, another piece could pass for a retry. */
const keyOfUpdate = (idempotencyKey: string, input: Uint8Array): string =>
  keepingUndo(
    idempotencyKey,
    createHash('sha256').update(input).update(idempotencyKey, 'latin1').digest().subarray(0, 16).toString('base64url'),
  );

function errorOf(reply: Failure): StoreError {
  if (isWrongType(reply))
    return new StoreError('wrong-type', 'the key holds a value of another type than the piece', NOT_APPLIED);
  const detail = reply.text.replace(/^ERR /, '');
  return new StoreError(isTooLarge(reply) ? 'value-too-large' : 'internal', detail, NOT_APPLIED);
}
