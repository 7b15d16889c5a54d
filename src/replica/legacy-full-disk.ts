/**
 * With a full disk, an owner of protocol 16 rejects even writes that add no data, so coordinators must not count on it.
 * This file can go once `PROTOCOL_VERSION_MIN` is 17.
 */
import type { Member } from '../core/cluster/cluster-state.ts';

const FIRST_WITH_REDUCING_WRITES = 17;

export const acceptsReducingWrites = ({ protocol }: Member): boolean => protocol >= FIRST_WITH_REDUCING_WRITES;
