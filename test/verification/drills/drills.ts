/** All drills, in execution order. */
import type { Drill } from './drill.ts';
import { firstStart } from './bootstrap.ts';
import { newAddresses, noMajority } from './outages.ts';
import { scaling } from './scaling.ts';
import { brokenPod, otherOptions, peersWithTls } from './updates.ts';
import { lateOption, lostVolumes, newMachines, restoredBackup, forceNewCluster } from './volumes.ts';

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
