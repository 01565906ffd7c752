/** Runs before each test file. */
import * as fc from 'fast-check';
import { firstSeed, runs } from './seed.ts';
import { failOnWarnings } from './warnings.ts';
import './worker-end.ts';

failOnWarnings();

// fast-check uses the same seed as all other random tests.
fc.configureGlobal({
  ...fc.readConfigureGlobal(),
  seed: firstSeed(),
  numRuns: runs({ always: 100, nightly: 1_000 }),
});
