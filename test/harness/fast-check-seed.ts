/** A setup file that gives fast-check the same seed as all other random tests. */
import fc from 'fast-check';
import { firstSeed, runs } from './seed.js';
import './worker-end.js';

fc.configureGlobal({
  ...fc.readConfigureGlobal(),
  seed: firstSeed(),
  numRuns: runs({ always: 100, exploring: 1_000 }),
});
