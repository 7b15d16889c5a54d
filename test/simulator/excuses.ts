/**
 * Every reason for which a checker may let a deviation pass, with the words that allow it in docs/guarantees.md, or in
 * a page to which it links. An excuse covers one request or one key, never a whole run, and the report counts it.
 * What a promise itself implies needs no excuse: the checker's comment names that promise.
 */
export const EXCUSES = {
  'all owners with the write lost their folders': "the loss of any `w - 1` nodes' data folders",
  'no majority had the delete': 'Once a majority of the owners has a delete',
  'no majority had the put': 'the earlier put can win',
  'no majority had the first attempt': 'if both attempts reach a majority of the owners',
  'the write read no majority': 'if the read before either put has reached no majority',
  'the retry read no majority': 'a delete or an `lww` write counts as new',
  'the write read only its zone': 'if the puts use `local_quorum` in different zones',
  'the retry read only its zone': 'With `local_quorum`, only the owners in the zone of the retry count',
  'a retry raced': "if a client's retry races its first attempt or another put",
  'the later attempt replaced other entries':
    'has the later timestamp, and has replaced additions that the other has not',
  'the attempt replaced a recent write without a read': 'It has replaced an addition of the previous 2 s',
  'the late attempt began a new value': 'The late attempt has begun a new set or map',
  'the operation removed what its owner lacked': 'its owner had not yet received all writes that the removal had seen',
  'an attempt had no majority': 'restore a removed element, or set an earlier `ttl` again',
  'the write was not acknowledged': 'A write that timed out may still have been applied',
  'a disk lost data silently': 'Disks must keep what they have flushed, or report an error',
  'a damaged record hid its expiry': 'the space of an expiring value that was damaged on disk',
  'the restore warned of deleted buckets': 'The command or the restored node warns of such a backup',
  'clocks differed': 'Expiry and `lww` are only as exact as the clocks',
  'the time was set back': 'requests for linearizable keys can fail until the time has caught up',
  'an owner was late to vote': 'need a restored or emptied node can fail up to 40 s longer',
  'wrong clocks hid the age of a retry': 'if the clocks have jumped since its first attempt',
  'the metadata group was recovered': 'any change of settings that the recovered folder had missed',
  'the node reached no peer with later properties': 'applies the bucket properties that it last knew',
  'losers may have filled the key': 'a write with a context from the isolated node can replace siblings',
  'the winner was overwritten while its bucket left lww': 'A value that lost just before the change',
  'a put was forwarded to the bad node': 'A put that was forwarded to a slow owner waits for that owner',
  'a forwarded increment is hedged late': 'until the owner has been slow for a quarter of a second',
} as const;

export type Excuse = keyof typeof EXCUSES;
