import { FEATURE_LEVEL } from '../lib/feature-level.js';
import type { Command } from '../state/model/command.js';
import { levelOf } from '../state/model/command-kinds.js';

/** The feature levels of a release. Tests substitute other values to imitate other releases. */
export interface Features {
  readonly known: number;
  /** Returns the feature level that the cluster must reach before `command` may be appended to the log. */
  readonly levelOf: (command: Command) => number;
}

export const FEATURES: Features = { known: FEATURE_LEVEL, levelOf };
