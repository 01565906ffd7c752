/** All drills, in execution order. */
import type { Drill } from './drill.js';
import { firstStart } from './founding.js';
import { newAddresses, noMajority, sleep } from './outages.js';
import { scaling } from './scaling.js';
import { brokenPod, otherOptions, peersWithTls, rollingUpdate } from './updates.js';
import { lateOption, lostVolumes, newMachines, restoredBackup, survivor } from './volumes.js';

export const DRILLS: readonly Drill[] = [
  firstStart,
  lostVolumes,
  restoredBackup,
  newAddresses,
  scaling,
  sleep,
  rollingUpdate,
  brokenPod,
  noMajority,
  survivor,
  lateOption,
  otherOptions,
  peersWithTls,
  newMachines,
];
