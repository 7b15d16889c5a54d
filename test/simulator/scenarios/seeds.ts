/** A saved schedule that once failed, and now serves as a regression test. */
export interface NamedRun {
  /** What the schedule showed, in one sentence. */
  readonly name: string;
  /** A file in {@link PLANS}, named after the seed that first drew it. */
  readonly file: string;
  /** A commit on which the schedule fails. Old commits read only uncompressed schedules: use `gunzip -k` first. */
  readonly failsOn?: string;
}

/** The folder of the schedules, each compressed by `gzip -9n`. */
export const PLANS = 'test/simulator/plans';

/** Schedules are saved instead of seeds, because a seed draws another schedule once the generator changes. */
export const PRODUCT_FAULTS: readonly NamedRun[] = [
  {
    name: 'A node that started while another was admitted went back to the members at its grant, and ignored the new one.',
    file: '185969138.json.gz',
    failsOn: '0389a1e9',
  },
  {
    name: 'A node rebuilt its state file and restarted, and kept the fingerprint of a lost record of a dropped partition.',
    file: '1829359754.json.gz',
    failsOn: 'edfd832d',
  },
  {
    name: 'A node restarted soon after it had dropped a partition, and never looked for its lost record again.',
    file: '1829360934.json.gz',
    failsOn: 'edfd832d',
  },
  {
    name: 'A delivered hint left its expiry in the index, because the node had a later touch of the same value.',
    file: '992187246.json.gz',
    failsOn: '67f493ee',
  },
  {
    name: 'A write that a full disk rejected made the store log its damage, which broke an invariant of the write.',
    file: '267162899.json.gz',
    failsOn: 'c8ce35c5',
  },
  {
    name: 'A Redis write was told WRONGTYPE, because its bucket was deleted just after it had been checked.',
    file: '329908031.json.gz',
    failsOn: '2c63a667',
  },
  {
    name: 'An expired value became a tombstone that was due with another one, lost its index entry, and stayed.',
    file: '152530419.json.gz',
    failsOn: '65f83c95',
  },
  {
    name: 'A disk read error while objects were being counted crashed the node.',
    file: '35.json.gz',
    failsOn: 'eede7c96',
  },
  {
    name: 'A new value with a ttl expired immediately, because its node followed a clock that was an hour behind.',
    file: '20146.json.gz',
    failsOn: '82ff4751',
  },
  {
    name: "A read fetched a value that was newer than its digest, but the explanation named the digest's version.",
    file: '40002.json.gz',
  },
  {
    name: "A node ran on another cluster's data folder, because it took a connected newcomer for its own peer.",
    file: '80388.json.gz',
    failsOn: '53d450c6',
  },
  {
    name: 'Very late messages reset connections, and a peer that a quorum needed counted as down for a second.',
    file: '90499.json.gz',
  },
  {
    name: "A write without a context left an older value beside it, because a joining node's release was unknown.",
    file: '100096.json.gz',
    failsOn: 'e4ef75b2',
  },
  {
    name: "While a damaged record was restored, the other owners' older copies replaced a new write.",
    file: '2002659.json.gz',
    failsOn: '4bd4763d',
  },
  {
    name: 'A read showed an overwritten value beside the new one, because an owner was still comparing its copy.',
    file: '5004707.json.gz',
    failsOn: 'ce9f4bc9',
  },
  {
    name: "After many restarts, a node's old actors had a floor that no clock covered, so nobody could fold them.",
    file: '11007024.json.gz',
  },
  {
    name: 'Two owners, each with a damaged record, waited for each other, although a third had both records.',
    file: '11010594.json.gz',
    failsOn: 'fe5e2a11',
  },
  {
    name: 'A record that the disk lost in a crash during a checkpoint was taken for a deleted one.',
    file: '20003581.json.gz',
    failsOn: 'ca8d8423',
  },
  {
    name: 'A former owner dropped the last copy of a write after a current owner had lost its data folder.',
    file: '31000723.json.gz',
    failsOn: '76626154',
  },
  {
    name: 'After a retry, an owner kept a delete without a stamp for an hour instead of seconds.',
    file: '490460233.json.gz',
    failsOn: '08a13490',
  },
  {
    name: 'A GETSET was applied twice, because a fast clock let it reach its first coordinator after a takeover.',
    file: '490464034.json.gz',
    failsOn: '08a13490',
  },
  {
    name: 'A node joined while another had yet to start, and two replicas of a key were placed on one machine.',
    file: '597584261.json.gz',
    failsOn: '48fd4935',
  },
  {
    name: 'While a member was lost and n was lowered, an empty newcomer replaced an owner that served.',
    file: '743649862.json.gz',
    failsOn: '77e6ebf',
  },
  {
    name: 'Right after n was raised, a write that required three copies was acknowledged with two.',
    file: '762324801.json.gz',
    failsOn: '6820394d',
  },
  {
    name: 'A deleted value returned at an owner that fetched its copy from an owner that was still fetching.',
    file: '910000182.json.gz',
  },
  {
    name: 'With n=1, a read missed what an earlier read had shown, because the key had moved to another owner.',
    file: '977379995.json.gz',
    failsOn: 'a2d695b',
  },
  {
    name: 'A write during the count of an empty partition was never counted, so the owners seemed to differ.',
    file: '1023423107.json.gz',
  },
  {
    name: 'Two nodes coordinated a put and its retry concurrently, and each copy erased the other.',
    file: '1732758620.json.gz',
    failsOn: 'baf4b7dc',
  },
  {
    name: 'One owner kept the duplicate of a retried write that a later delete without a context had covered.',
    file: '467971709.json.gz',
  },
  {
    name: 'An owner with a read error sent an empty summary, so a blind put replaced nothing.',
    file: '42.json.gz',
    failsOn: '33a3e68c',
  },

  {
    name: "An expired set, which one owner still had, changed the order of the next one's entries, and its ETag.",
    file: '1682525785.json.gz',
    failsOn: 'f475d86a',
  },
  {
    name: 'A late touch met a final tombstone, so owners differed. A floor from a fast clock then blocked all owners.',
    file: '313787667.json.gz',
    failsOn: 'f475d86a',
  },
  {
    name: "After most clocks were set back, the ballots were past the lease of every copy's pages.",
    file: '313787952.json.gz',
    failsOn: 'f475d86a',
  },
  {
    name: 'The hedged copy of an LWW put outlived its overwrite, and came back as a sibling.',
    file: '77204155.json.gz',
    failsOn: 'f475d86a',
  },
  {
    name: 'A blocking pop got the error of one key while an item of another was being taken for it, and lost that item.',
    file: '376662120.json.gz',
    failsOn: 'f475d86a',
  },
  {
    name: 'An owner met a late touch while it caught up, and did not announce the delete, so owners differed.',
    file: '745722256.json.gz',
    failsOn: 'f475d86a',
  },
  {
    name: 'A full comparison omitted the tombstone of an LWW loser, so one owner kept the value as a sibling.',
    file: '1197090257.json.gz',
    failsOn: 'f475d86a',
  },
  {
    name: 'A node with an empty folder and an old state read a linearizable key by quorums, and returned a head.',
    file: '651265363.json.gz',
    failsOn: 'b83cbd91',
  },
  {
    name: 'A first attempt without a majority replaced a write that had followed its own retry.',
    file: '1287963085.json.gz',
    failsOn: '5f67a761',
  },
  {
    name: 'Staged pages kept their space after the time was set back, because ballots stood still.',
    file: '1937835374.json.gz',
    failsOn: '5f67a761',
  },
  {
    name: 'The owner that got the hedge of a linearizable read waited for the stopped first owner again.',
    file: '1287962845.json.gz',
    failsOn: '5f67a761',
  },
  {
    name: 'A founder with an emptied folder stopped, because a node that was about to join had another file.',
    file: '730080228.json.gz',
    failsOn: '6228ba09',
  },
  {
    name: 'A restored record counted twice for its quota, so a write that had room was rejected.',
    file: '730081075.json.gz',
    failsOn: '6228ba09',
  },
  {
    name: 'A first attempt that had waited for an owner outranked the writes that had replaced its retry.',
    file: '272036216.json.gz',
    failsOn: '067e56b9',
  },
  {
    name: 'A node lost its folder after all other nodes of its cluster.yaml had left, and waited for them for ever.',
    file: '147064.json.gz',
    failsOn: 'ff98b24c',
  },
  {
    name: 'A Redis read got LOADING, because its bucket began to convert while the read waited.',
    file: '147126.json.gz',
    failsOn: 'ff98b24c',
  },
  {
    name: 'An older data folder dropped a partition that had moved, and kept its entries in the expiry index.',
    file: '1725610081.json.gz',
    failsOn: 'ae6c4826',
  },
  {
    name: 'An owner gave up a lost record whose only copy was a hint, which waited for a catch-up that the loss blocked.',
    file: '1456994749.json.gz',
    failsOn: 'e4822563',
  },
];

/** Schedules that failed although the product kept its promises. They test the checkers and the simulator. */
export const FALSE_ALARMS: readonly NamedRun[] = [
  {
    name: 'The search for an order gave up on eight overlapping renames of two Redis keys.',
    file: '578215363.json.gz',
    failsOn: '22faebc4',
  },
  {
    name: 'The rest began just as two owners had dropped LWW losers, in a partition whose clocks nothing compared.',
    file: '578215475.json.gz',
    failsOn: '22faebc4',
  },
  {
    name: 'The checker missed a deleted value, because a backup had the effect of the delete, but not yet its dot.',
    file: '843905256.json.gz',
    failsOn: '7b03377f',
  },
  {
    name: 'The simulator read a damaged record whose repair included a write, and so made that repair fail.',
    file: '3948911.json.gz',
    failsOn: '5b1a6e5e',
  },
  {
    name: 'The checker expected an assignment to replace a concurrent one with a later timestamp.',
    file: '249160933.json.gz',
  },
  {
    name: 'The next owners of a key need not show what one of two former owners returned to a read with r=1.',
    file: '977379995-pair.json.gz',
  },
  {
    name: 'An owner that resumes takes the time from old heartbeats, so it may return a value that has expired.',
    file: '1602443385.json.gz',
  },
  {
    name: 'An owner with a wrong clock kept an expired sibling, which won there once the bucket had LWW.',
    file: '730080657.json.gz',
  },
  {
    name: 'The long reply of a Redis update was lost on a link that had just been cut in one direction.',
    file: '1091852857.json.gz',
  },
  {
    name: 'The checker compared the owners when only one of them had dropped a thousand expired values.',
    file: '467970730.json.gz',
  },
  {
    name: 'After the clocks were set forward, the checker did not wait for the owner to drop a removal in a map.',
    file: '467971409.json.gz',
  },
  {
    name: 'The checker took an operation on a set for lost, because a later operation had replaced its dot.',
    file: '490463895.json.gz',
  },
  {
    name: 'The checker spent its time waiting for clocks that were set back, and none on the final deletes.',
    file: '512729141.json.gz',
  },
  {
    name: 'The checker expected an increment back that a delete had removed from both sums that contained it.',
    file: '910001408.json.gz',
  },
  {
    name: 'The checker expected a write to replace a value that its context did not cover.',
    file: '1285670434.json.gz',
  },
  {
    name: 'The simulated network had no TCP keep-alive, so a lost machine counted as connected for ever.',
    file: '1602442770.json.gz',
  },
  {
    name: 'After the clocks were set back, the checker expected a listing to show values that had been dropped.',
    file: '1602443260.json.gz',
  },
  {
    name: 'The simulator destroyed both copies of an unacknowledged put, and then missed the value.',
    file: '1732757992.json.gz',
  },
  {
    name: 'The checker took values for expired, although most clocks had been set back by ten minutes.',
    file: '1732758194.json.gz',
  },
  {
    name: "A bucket's last key expired during a recount, which then reported the missing row as a wrong count.",
    file: '268112168.json.gz',
  },
  {
    name: "The simulator took an owner's delete of losers for the put that the owner had just rejected.",
    file: '268112785.json.gz',
  },
  {
    name: 'After a read error in the expiry index, a scan was not repeated, and the counts stayed stale.',
    file: '340425741.json.gz',
  },
  {
    name: 'The checker expected a delete to leave the increments that a removed sum had taken over.',
    file: '340425752.json.gz',
  },
  {
    name: 'The checker did not look for a write on the second process of a node, which had replaced the first.',
    file: '471944815.json.gz',
  },
  {
    name: 'Two seconds of read errors postponed the next scan of a partition by ten minutes.',
    file: '290.json.gz',
  },
  {
    name: 'The checker did not wait for the tombstone of a value that had expired during a long outage.',
    file: '1759390857.json.gz',
  },
  {
    name: 'The checker took a map for expired, although a node had started alone and stamped it 35 minutes ahead.',
    file: '1156718311.json.gz',
  },
  {
    name: 'The checker expected collections to serve, although a new member had set the median time back.',
    file: '1351192767.json.gz',
  },
  {
    name: 'The checker missed a hint that its node kept back for a second after a read error.',
    file: '1682525955.json.gz',
  },
  {
    name: 'The search for a linearizable order tried writes before the reads that had preceded them.',
    file: '1682525783.json.gz',
  },
  {
    name: 'The checker did not give tombstones their documented minute after the last jump of the clocks.',
    file: '1682525786.json.gz',
  },
  {
    name: 'The checkers expected LWW losers to go, although the time had been set back to before their winner.',
    file: '313787683.json.gz',
  },
  {
    name: 'The checker missed that a set expires if the clocks are put forward after twelve minutes of faults.',
    file: '313787814.json.gz',
  },
  {
    name: 'The checker expected all owners to vote, although their time had been set back by twelve minutes.',
    file: '313788046.json.gz',
  },
  {
    name: 'The checker took an operation for lost, although only its first dot was, which a later one had replaced.',
    file: '77204133.json.gz',
  },
  {
    name: 'The checker let a value win by LWW that had expired before its bucket got LWW.',
    file: '77204322.json.gz',
  },
  {
    name: 'The restore drill used the backup of a node that had not heard of its own join.',
    file: '77204268.json.gz',
  },
  {
    name: 'The simulator emptied the folder of a stopped node, which had the only copy of a write with w=1.',
    file: '376661895.json.gz',
  },
  {
    name: 'The checker let a put lose by its rank to one that had been replaced before the two met.',
    file: '376662022.json.gz',
  },
  {
    name: 'The checker took the drop of LWW losers for an idle repair, when the time had reached their winner.',
    file: '745722121.json.gz',
  },
  {
    name: 'The simulator took a round of backups for complete while no node knew the members.',
    file: '745722327.json.gz',
  },
  {
    name: 'Nodes that had joined after the time was set back rejected all ballots of the others.',
    file: '1420749464.json.gz',
  },
  {
    name: 'The checker took the alarm about a record that a disk had lost for a false one.',
    file: '394400610.json.gz',
  },
  {
    name: 'A start missed a flipped key that misled its search, and resynced a partition that had lost nothing.',
    file: '394400866.json.gz',
  },
  {
    name: 'The checker of restores let a value lose under LWW to one that its client had read.',
    file: '394401071.json.gz',
  },
  {
    name: 'A record with flipped partition bits made a scan repeat its key, and a full comparison deleted the values.',
    file: '394400951.json.gz',
  },
  {
    name: 'The checker held a forwarded write to a strict quorum that the cluster had set after the write began.',
    file: '1937835382.json.gz',
    failsOn: '5f67a761',
  },
  {
    name: 'A linearizable read went to the proposer that had just left its query unanswered.',
    file: '1091852875.json.gz',
    failsOn: '2bc3b0e3',
  },
  {
    name: 'The checker expected a context to lose the dots of a clock with many gaps, which would have enlarged it.',
    file: '1393898480.json.gz',
    failsOn: '1a128c21',
  },
  {
    name: 'A rebuild dropped two damaged records of a partition, and the checker took its resync for a lost folder.',
    file: '1205494948.json.gz',
    failsOn: '16cee7ab',
  },
  {
    name: 'A partition was reported as corrupt while the search for its lost record waited for a paused owner.',
    file: '1205495095.json.gz',
    failsOn: '16cee7ab',
  },
  {
    name: 'The time was set back, and the checker expected a restored owner to vote on the first write with `w=all`.',
    file: '1511605142.json.gz',
    failsOn: '095092d5',
  },
  {
    name: 'Full comparisons ended at a damaged record, and began again at once for as long as its repair waited.',
    file: '2104212284.json.gz',
    failsOn: '7001f8be',
  },
  {
    name: 'All owners had restored a damaged record, and a partial count had its key twice.',
    file: '1895096403.json.gz',
    failsOn: '52a9d37e',
  },
  {
    name: 'A simulated read went on for 20 s after its slow disk had healed.',
    file: '899449597.json.gz',
  },
  {
    name: 'The simulator started an upgraded node on a foreign folder with the previous release, which nobody talks to.',
    file: '89977704.json.gz',
  },
  {
    name: 'The simulator stopped a second process that had replaced a voter, while another voter had lost its folder.',
    file: '1206800169.json.gz',
  },
  {
    name: 'An approximate count had a deleted key, since the only owner that could count had not noticed its loss.',
    file: '235523477.json.gz',
  },
  {
    name: 'The checker counted a refused write as ended, although its client retried it after the next write.',
    file: '433074633.json.gz',
    failsOn: 'ff98b24c',
  },
  {
    name: 'A degraded listing lacked a key whose record the only readable owner had silently lost after the listing began.',
    file: '1725610032.json.gz',
    failsOn: 'ae6c4826',
  },
  {
    name: 'A winner expired while its bucket had left LWW for a moment, and the checker of backups missed that change.',
    file: '1725610272.json.gz',
    failsOn: 'ae6c4826',
  },
  {
    name: 'No two clocks agreed, and Redis commands with `w=all` came before the nodes had compared them after a pause.',
    file: '1725609982.json.gz',
    failsOn: 'ae6c4826',
  },
  {
    name: 'A purged hint removed a value from a node during its backup, and no backup knew that the bucket was being deleted.',
    file: '1456994699.json.gz',
    failsOn: 'e4822563',
  },
  {
    name: 'Of the last two members, one had a slow clock. That set the time back, and so delayed an earlier tombstone.',
    file: '1709940742.json.gz',
    failsOn: 'e4822563',
  },
  {
    name: 'Most clocks were set back, and a step of the timestamps made a new value expire half a second late.',
    file: '1735166567.json.gz',
    failsOn: 'e4822563',
  },
  {
    name: 'The checker took settings and tokens for one snapshot, although two requests return them.',
    file: '1439727890.json.gz',
    failsOn: '2985ddaf',
  },
  {
    name: 'The checker expected requests to restart in a view that reached a paused node just after their wait had ended.',
    file: '1439728471.json.gz',
    failsOn: '2985ddaf',
  },
  {
    name: 'The simulated operator never upgraded a replacement that the upgraded cluster had refused.',
    file: '32427.json.gz',
    failsOn: '4a63d382',
  },
];
