import { describe } from 'vitest';
import { PRODUCT_FAULTS } from '../scenarios/seeds.ts';
import { poolOfSuite, testSavedPlans } from '../seed-tests.ts';

describe('schedules that once showed a fault of the product', () => testSavedPlans(poolOfSuite(), PRODUCT_FAULTS));
