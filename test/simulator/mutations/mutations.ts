import { ADMISSION_MUTATIONS } from './admission-mutations.ts';
import { ATTEMPT_MUTATIONS } from './attempt-mutations.ts';
import { BACKUP_MUTATIONS } from './backup-mutations.ts';
import { BAD_NODE_MUTATIONS } from './bad-node-mutations.ts';
import { CAUSALITY_MUTATIONS } from './causality-mutations.ts';
import { CHURN_MUTATIONS } from './churn-mutations.ts';
import { CONNECTION_MUTATIONS } from './connection-mutations.ts';
import { CONTENT_MUTATIONS } from './content-mutations.ts';
import { CONTEXT_MUTATIONS } from './context-mutations.ts';
import { DATA_TYPE_MUTATIONS } from './data-type-mutations.ts';
import { FEED_MUTATIONS } from './feed-mutations.ts';
import { FREE_LIST_MUTATIONS } from './free-list-mutations.ts';
import { HINT_MUTATIONS } from './hint-mutations.ts';
import { INDEX_MUTATIONS } from './index-mutations.ts';
import { LANE_MUTATIONS } from './lane-mutations.ts';
import { LOST_RECORD_MUTATIONS } from './lost-record-mutations.ts';
import { MEMBERSHIP_MUTATIONS } from './membership-mutations.ts';
import type { Mutation } from './mutation.ts';
import { OUTAGE_MUTATIONS } from './outage-mutations.ts';
import { OWNERSHIP_MUTATIONS } from './ownership-mutations.ts';
import { PAGE_MUTATIONS } from './page-mutations.ts';
import { PARTITION_KEY_MUTATIONS } from './partition-key-mutations.ts';
import { PATCH_MUTATIONS } from './patch-mutations.ts';
import { PAXOS_MUTATIONS } from './paxos-mutations.ts';
import { PROPERTY_MUTATIONS } from './property-mutations.ts';
import { RACE_MUTATIONS } from './race-mutations.ts';
import { RAFT_MUTATIONS } from './raft-mutations.ts';
import { RECEIPT_MUTATIONS } from './receipt-mutations.ts';
import { REDIS_MUTATIONS } from './redis-mutations.ts';
import { REPAIR_MUTATIONS } from './repair-mutations.ts';
import { REPLY_MUTATIONS } from './reply-mutations.ts';
import { REQUEST_MUTATIONS } from './request-mutations.ts';
import { RETIREMENT_MUTATIONS } from './retirement-mutations.ts';
import { SETTINGS_MUTATIONS } from './settings-mutations.ts';
import { STORAGE_MUTATIONS } from './storage-mutations.ts';
import { TRANSACTION_MUTATIONS } from './transaction-mutations.ts';
import { VERSION_MUTATIONS } from './version-mutations.ts';
import { WRITE_QUORUM_MUTATIONS } from './write-quorum-mutations.ts';

/** Every way in which the product is broken on purpose. */
export const MUTATIONS: readonly Mutation[] = [
  ...REQUEST_MUTATIONS,
  ...CONNECTION_MUTATIONS,
  ...CAUSALITY_MUTATIONS,
  ...CONTEXT_MUTATIONS,
  ...RACE_MUTATIONS,
  ...OUTAGE_MUTATIONS,
  ...RECEIPT_MUTATIONS,
  ...ATTEMPT_MUTATIONS,
  ...PROPERTY_MUTATIONS,
  ...HINT_MUTATIONS,
  ...WRITE_QUORUM_MUTATIONS,
  ...LANE_MUTATIONS,
  ...STORAGE_MUTATIONS,
  ...FREE_LIST_MUTATIONS,
  ...MEMBERSHIP_MUTATIONS,
  ...OWNERSHIP_MUTATIONS,
  ...RAFT_MUTATIONS,
  ...PAXOS_MUTATIONS,
  ...PATCH_MUTATIONS,
  ...TRANSACTION_MUTATIONS,
  ...REPLY_MUTATIONS,
  ...PAGE_MUTATIONS,
  ...REDIS_MUTATIONS,
  ...BACKUP_MUTATIONS,
  ...FEED_MUTATIONS,
  ...INDEX_MUTATIONS,
  ...PARTITION_KEY_MUTATIONS,
  ...REPAIR_MUTATIONS,
  ...CONTENT_MUTATIONS,
  ...LOST_RECORD_MUTATIONS,
  ...RETIREMENT_MUTATIONS,
  ...VERSION_MUTATIONS,
  ...DATA_TYPE_MUTATIONS,
  ...SETTINGS_MUTATIONS,
  ...CHURN_MUTATIONS,
  ...BAD_NODE_MUTATIONS,
  ...ADMISSION_MUTATIONS,
];
