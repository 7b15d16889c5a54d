import { LATEST_FORMAT } from '../../../src/storage/folder-format/identity.ts';
import type { Simulation } from '../simulation.ts';

/** Whether all running members have the latest folder format. Until then, some follow the rules of the previous release. */
export const isUpgraded = ({ members }: Simulation): boolean =>
  members.every(({ node }) => node?.membership.folder.hasFormat(LATEST_FORMAT.format) !== false);
