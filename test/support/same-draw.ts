import fc from 'fast-check';
import { looksForNewCases } from './times.ts';

/** A change is not judged by the draw: property tests draw the same cases each time. */
if (!looksForNewCases()) fc.configureGlobal({ seed: 1 });
