import type { ClusterView } from '../admin/api.ts';
import type { HealthView } from '../admin/health/health.ts';
import type { Polled } from './use-poll.ts';

export interface Overview {
  readonly cluster: Polled<ClusterView>;
  readonly health: Polled<HealthView>;
}
