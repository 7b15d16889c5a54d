/** A run that once failed, or that shows something which must stay so. */
export interface NamedRun {
  /** What must hold. */
  readonly name: string;
  /** In {@link PLANS}, named after the seed that first drew it. */
  readonly file: string;
  readonly why: string;
}

/** The folder of the plans, each compressed by `gzip -9n`. */
export const PLANS = 'test/simulator/plans';

/** The plan of a failure that led to a correction is added here: another way of drawing plans makes other runs of the same seeds. */
export const NAMED_RUNS: readonly NamedRun[] = [
  {
    name: 'a disk fails now and then while a damaged record is restored, and a write comes in between',
    file: '2002659.json.gz',
    why: 'the answers of the other owners were older than what had been written, and took its place',
  },
  {
    name: 'a node that starts beside one with a wrong clock writes a value that is to expire',
    file: '20146.json.gz',
    why: 'it went by that clock, an hour behind, and the value had expired before it was written',
  },
  {
    name: 'a disk fails while the objects of a store are counted',
    file: '35.json.gz',
    why: 'the read that the count needs failed with an error of the disk instead of a typed one, and nobody caught it',
  },
  {
    name: 'a read meets an owner in the middle of a full comparison',
    file: '5004707.json.gz',
    why: 'the owner had a value and did not know what it had overwritten, which was shown beside it',
  },
  {
    name: 'a write comes in while the count of an empty partition ends',
    file: '1023423107.json.gz',
    why: 'it was neither in what had been counted nor added to it, and the contents were said to differ from then on',
  },
  {
    name: 'a node starts again more often between two retirements than actors are told apart',
    file: '11007024.json.gz',
    why: 'what was kept of its actors had a floor that no clock covers before it has folded, and nobody could fold them',
  },
  {
    name: 'an older folder brings a damaged record back while another owner has its own damaged',
    file: '11010594.json.gz',
    why: 'each waited a minute for the other to read it, though the third owner had all that was in both',
  },
  {
    name: 'what a read explains is what it shows',
    file: '40002.json.gz',
    why: 'an answer that was fetched after its digest was newer, and the explanation named what the digest had told',
  },
  {
    name: 'a peer that comes and goes counts where a quorum needs it',
    file: '90499.json.gz',
    why: 'very late messages reset connections after all faults were over, and for a second the peer was no better than down',
  },
  {
    name: 'an object that vanishes after a process has ended in the middle of a checkpoint is missed',
    file: '20003581.json.gz',
    why: 'how many objects there are was known between two checkpoints only, and the others deleted what one had lost',
  },
  {
    name: 'a former owner keeps its copy while a present one comes back without its folder',
    file: '31000723.json.gz',
    why: 'it went by what that one had told it before, and dropped the last copy',
  },
  {
    name: 'a node on a foreign folder ends although a newcomer is connected to it',
    file: '80388.json.gz',
    why: 'it took the newcomer, which had no cluster yet, for one of its own',
  },
  {
    name: 'a write without a context replaces what a newcomer holds that has never started as a member',
    file: '100096.json.gz',
    why: 'the release of the newcomer was not known, so no owner was asked what the write had yet to replace',
  },
  {
    name: 'a write is coordinated by a node that does not know yet that there are more copies',
    file: '762324801.json.gz',
    why: 'three copies were asked for, and two counted as all of them',
  },
  {
    name: 'a delete takes one of two sums that have the same increment',
    file: '910001408.json.gz',
    why: 'the checker missed that the increment had gone from both, and wanted it back',
  },
  {
    name: 'what the only owner of a key has shown is shown by the next one',
    file: '977379995.json.gz',
    why: 'a read by one owner told the next owner nothing, even where one owner was all there were',
  },
  {
    name: 'one of two owners, which is about to be replaced, answers a read alone',
    file: '977379995-pair.json.gz',
    why: 'the checker wanted the next owners to show what such a read had shown, which nobody promises',
  },
  {
    name: 'a node is let in while a member is lost, and there are to be fewer copies',
    file: '743649862.json.gz',
    why: 'the newcomer, which had yet to fetch its copies, took the place of an owner that served',
  },
  {
    name: 'a thousand promises are left while most clocks were put back',
    file: '512729141.json.gz',
    why: 'the checker spent its minutes on waiting for the clocks, and had none left for the deletes that ended the promises',
  },
  {
    name: 'a write has the context of an older one, whose retry was answered late',
    file: '1285670434.json.gz',
    why: 'the checker expected the write to replace a value that its context did not cover',
  },
  {
    name: 'a node asks to be admitted while another one that was admitted has yet to start',
    file: '597584261.json.gz',
    why: 'it could not specify its machine, and was planned as if it ran alone',
  },
  {
    name: 'members change during an upgrade, on machines with several nodes',
    file: '597584765.json.gz',
    why: 'the checker wanted replicas on different machines, which no plan can know until the upgrade is complete',
  },
  {
    name: 'a thousand values expire in the last second of a run',
    file: '467970730.json.gz',
    why: 'the checker compared the owners when only one of them had dropped the expired values',
  },
  {
    name: 'a removal in a map has to stay just after the clocks were put forward',
    file: '467971409.json.gz',
    why: 'the owner looked again after half the time that its clock showed, and the checker did not wait for so long',
  },
  {
    name: 'a put without a context and its retry are coordinated by two nodes at once',
    file: '1732758620.json.gz',
    why: 'the earlier copy lost to the later one, and its second write covered the later one, so that neither was left',
  },
  {
    name: 'a folder is to be emptied while the only other copy of an unacknowledged put is damaged',
    file: '1732757992.json.gz',
    why: 'the simulator destroyed both copies, and then missed the value',
  },
  {
    name: 'most clocks are set back by minutes after values with a short life were written',
    file: '1732758194.json.gz',
    why: 'the checker took the values for expired, though the clocks had not reached their expiry again',
  },
  {
    name: 'a member is replaced whose machine has gone without closing its connections',
    file: '1602442770.json.gz',
    why: 'the simulated network had no TCP keep-alive, so the member counted as connected for ever',
  },
  {
    name: 'the time of most nodes goes back after some owners have dropped expired values',
    file: '1602443260.json.gz',
    why: 'the checker took the values of the other owners for alive, and missed them in a listing',
  },
  {
    name: 'a value expires while its only owner is paused, and is read when the pause ends',
    file: '1602443385.json.gz',
    why: 'the owner took the time from heartbeats that had waited for it, which is a documented limit',
  },
  {
    name: 'a duplicate is taken back while a node has hints',
    file: '490460233.json.gz',
    why: 'its delete has no stamp, so the owner took it for decades old, and looked at it again only after an hour',
  },
  {
    name: 'a coordinator loses power after only a later operation on the set has left it',
    file: '490463895.json.gz',
    why: 'the checker looked for the first dot of the earlier operation alone, which the later one had replaced',
  },
  {
    name: 'a swap reaches its first coordinator after the next one has applied it, and the sender has a fast clock',
    file: '490464034.json.gz',
    why: 'the deadline came too late, and the coordinator applied the swap again without a look at the receipts',
  },
];
