/**
 * Every reason for which a checker may let a deviation pass, with the words that allow it in docs/guarantees.md, or in
 * a page to which it links. An excuse covers one request or one key, never a whole run.
 */
export const EXCUSES = {
  'all owners with the write lost their folders': "the loss of any `w - 1` nodes' data folders",
  'no majority had the delete': 'Once a majority of the owners has a delete',
  'no majority had the put': 'A put that no majority has yet can beat a later one',
  'no majority had the first attempt': 'Once a majority of the owners has a put or delete with an `Idempotency-Key`',
  'the write read no majority': 'if one of them has read no majority',
  'the retry read no majority': 'a delete or an `lww` write counts as new',
  'the write read only its zone': 'if they use `local_quorum` in different zones',
  'the retry read only its zone': 'With `local_quorum`, only the owners in the zone of the retry count',
  'a retry raced': "if a client's retry races its first attempt or another put",
  'eight later puts were forwarded': 'if a forwarded put reaches a slow owner after eight later ones',
  'the write was not acknowledged': 'A write that timed out may still have been applied',
  'a disk lost data silently': 'Disks must keep what they have flushed, or report an error',
  'the restore warned of deleted buckets': 'The command or the restored node warns of such a backup',
  'clocks differed': 'Expiry and `lww` are only as exact as the clocks',
  'the time was set back': 'requests for linearizable keys can fail until the time has caught up',
  'wrong clocks hid the age of a retry': 'if the clocks have jumped since its first attempt',
  'the metadata group was recovered': 'loses the changes of settings that the surviving folder lacks',
  'the node reached no peer with later properties': 'applies the bucket properties that it last knew',
  'losers may have filled the key': 'a context from it can replace siblings in a bucket that has left `lww`',
  'members changed during an upgrade': 'a change of members can put two owners on one machine',
  'the request cannot be hedged': 'still wait for a slow node',
} as const;

export type Excuse = keyof typeof EXCUSES;
