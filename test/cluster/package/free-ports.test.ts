import { expect, it } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { Program } from '../../support/child-process.ts';

/** Of 22,000 that there are: drawn twice at random, about 100 would be the same. */
const MANY = 1500;

it('no port is given to two processes that run at the same time', async ({ onTestFinished }) => {
  const other = new Program('test/programs/port-claimer.js', [`${MANY}`]);
  onTestFinished(() => void other.child.kill());
  const [, theirs = ''] = await other.until(/^given (.*)\n/m);
  const ours = await freePorts(MANY);
  expect(new Set([...ours, ...theirs.split(' ').map(Number)]).size).toBe(2 * MANY);
});
