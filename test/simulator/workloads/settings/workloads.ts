import type { Simulation } from '../../simulation.ts';
import type { Workload } from '../workload.ts';
import { Administration } from './administration.ts';
import { Deletions } from './deletions.ts';
import { PropertyChanges } from './property-changes.ts';
import { Sessions } from './sessions.ts';

/** The workloads that change the metadata while clients depend on it. */
export const settingsWorkloads = (simulation: Simulation): readonly Workload[] =>
  [Administration, Deletions, PropertyChanges, Sessions].map((Kind) => new Kind(simulation));
