import { describe } from 'vitest';
import { PRODUCT_FAULTS } from '../simulator/scenarios/seeds.ts';
import { poolOfSuite, testSavedPlans } from '../simulator/seed-tests.ts';

describe('schedules that once showed a fault of the product', () => testSavedPlans(poolOfSuite(), PRODUCT_FAULTS));
