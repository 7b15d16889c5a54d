import { describe, expect, it } from 'vitest';
import { p1 } from '../../../test/support/storage.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { BACKUP } from '../../storage/folder-format/identity.ts';
import { endOf, FrameWriter, framesIn } from './backup-stream.ts';

const { checksum32 } = await loadHashes();
const clock = { kind: 'new-clock', partition: p1, causalClock: [] } as const;

/** A stream of three frames. */
function stream(): readonly Uint8Array[] {
  const writer = new FrameWriter(checksum32);
  return [writer.frame([clock, clock]), writer.frame([clock]), writer.end([{ key: BACKUP, value: undefined }])];
}

/** The frames read from a stream that arrives in chunks of this length. */
async function read(bytes: Uint8Array, pieceBytes: number) {
  async function* pieces() {
    for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes);
  }
  const frames = [];
  for await (const records of framesIn(pieces(), checksum32)) frames.push(records);
  return frames;
}

describe('the stream of a backup', () => {
  it.each([1, 3, 50, 1000])('is read whole from pieces of %i bytes', async (pieceBytes) => {
    const frames = await read(Buffer.concat(stream()), pieceBytes);
    expect(frames.map((records) => records.length)).toEqual([2, 1, 1]);
    expect(frames.map((records) => endOf(records)?.[0]?.key)).toEqual([undefined, undefined, BACKUP]);
  });

  it('tells why a node has broken off', () => {
    const frame = new FrameWriter(checksum32).failure('the disk is gone');
    return expect(read(frame, 10).then(([records = []]) => endOf(records))).rejects.toThrow(
      'aborted the backup: the disk is gone',
    );
  });

  it('notices a frame that is damaged, missing or cut short', async () => {
    const [first = Buffer.of(), second = Buffer.of(), third = Buffer.of()] = stream();
    const spoilt = Buffer.concat([first, second]);
    spoilt[spoilt.length - 1] = 99;
    await expect(read(spoilt, 100)).rejects.toThrow('record 3 is damaged or missing');
    await expect(read(Buffer.concat([first, third]), 100)).rejects.toThrow('record 3 is damaged or missing');
    await expect(read(first.subarray(0, 20), 100)).rejects.toThrow('record 1 is truncated');
  });
});
