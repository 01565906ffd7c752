/** Runs before each test file. */
import fc from 'fast-check';
import { disableAsyncStorages } from './async-storages.js';
import { firstSeed, runs } from './seed.js';
import { failOnWarnings } from './warnings.js';
import './worker-end.js';

disableAsyncStorages();
failOnWarnings();

// fast-check uses the same seed as all other random tests.
fc.configureGlobal({
  ...fc.readConfigureGlobal(),
  seed: firstSeed(),
  numRuns: runs({ always: 100, nightly: 1_000 }),
});
