import { type CoordinatorDeps, requireView } from '../../coordinator/coordinator-deps.ts';
import { ByteWriter, tryDecode } from '../../core/bytes.ts';
import { type MemberReply, queryMembers } from '../../membership/query-members.ts';
import { FIRST_KEY, firstKeyOnDisk, readEmptyBucketReply, writeEmptyBucketRequest } from './empty-bucket.ts';

export type FirstKeyReply = MemberReply<{ readonly key: string | undefined }>;

/** Asks every member for a key that it holds of the bucket. One whose view is older than this node's rejects that. */
export function firstKeys(deps: CoordinatorDeps, bucket: string, withinMs: number): Promise<readonly FirstKeyReply[]> {
  const { epoch, state } = requireView(deps);
  const request = new ByteWriter();
  writeEmptyBucketRequest(request, bucket, epoch);
  const members = state.members.filter((member) => member.state !== 'down');
  return queryMembers(deps, members, {
    method: FIRST_KEY,
    body: request.view(),
    withinMs,
    own: async () => ({ key: await firstKeyOnDisk(deps, bucket, epoch) }),
    read: (body) => tryDecode(() => ({ key: readEmptyBucketReply(body) })),
  });
}
