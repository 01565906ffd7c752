/** All drills, in execution order. */
import type { Drill } from './drill.js';
import { firstStart } from './bootstrap.js';
import { newAddresses, noMajority } from './outages.js';
import { scaling } from './scaling.js';
import { brokenPod, otherOptions, peersWithTls } from './updates.js';
import { lateOption, lostVolumes, newMachines, restoredBackup, forceNewCluster } from './volumes.js';

export const DRILLS: readonly Drill[] = [
  firstStart,
  lostVolumes,
  restoredBackup,
  newAddresses,
  scaling,
  brokenPod,
  noMajority,
  forceNewCluster,
  lateOption,
  otherOptions,
  peersWithTls,
  newMachines,
];
