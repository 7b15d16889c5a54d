/** Detects nodes before 0.3.0. This file can go when the client no longer supports them. */
import type { ClusterView } from '../../admin/api.ts';

/** Such a node cannot list a single partition, and has no `creation` by which its cluster could be recognised. */
export const isLegacyNode = ({ creation }: ClusterView): boolean => creation === undefined;
