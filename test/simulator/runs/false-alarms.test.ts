import { describe } from 'vitest';
import { FALSE_ALARMS } from '../scenarios/seeds.ts';
import { poolOfSuite, testSavedPlans } from '../seed-tests.ts';

describe('schedules on which a checker once raised a false alarm', () => testSavedPlans(poolOfSuite(), FALSE_ALARMS));
