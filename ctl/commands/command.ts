/** What a command is given, and what it answers. */
import type { Cluster } from '../cluster/cluster.js';
import type { Exit } from '../core/exit.js';
import type { Given } from '../core/options.js';
import type { Host } from '../core/host.js';
import type { Output } from '../output/output.js';
import type { Settings } from '../settings/settings.js';

export interface Call {
  /** The words after the command. */
  readonly args: readonly string[];
  /** What stands after `--`, or everything of a command that passes its words on. */
  readonly rest: readonly string[];
  readonly given: Given;
  readonly settings: Settings;
  readonly output: Output;
  readonly host: Host;
  /** Aborted when somebody wants the command to end. */
  readonly signal: AbortSignal;
  /** Made when it is first asked for: to load the client takes as long as all the rest. */
  readonly cluster: () => Promise<Cluster>;
}

/** Resolves with how it ended; a number is the exit code of another program. Rejects with what went wrong. */
export type Command = (call: Call) => Promise<Exit | number>;
