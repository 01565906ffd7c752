import { FEATURE_LEVEL } from '../lib/feature-level.js';
import type { Command } from '../state/model/command.js';
import { levelOf } from '../state/model/command-kinds.js';

/** The features of one release. Tests use other ones. */
export interface Features {
  readonly known: number;
  /** The feature level that the cluster must have before the command may stand in the log. */
  readonly levelOf: (command: Command) => number;
}

export const FEATURES: Features = { known: FEATURE_LEVEL, levelOf };
