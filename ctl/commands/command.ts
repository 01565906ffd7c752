/** The interface between run.ts and the individual commands. */
import type { Cluster } from '../inspect/cluster.ts';
import type { Exit } from '../core/exit.ts';
import type { ParsedOptions } from '../core/options.ts';
import type { Host } from '../core/host.ts';
import type { Output } from '../output/output.ts';
import type { View } from '../output/view.ts';
import type { Settings } from '../settings/settings.ts';

export interface Call {
  /** The positional arguments after the command's name. */
  readonly args: readonly string[];
  /** The words for another program: those after `--`, or all after the command's name if its spec has `passesOn`. */
  readonly rest: readonly string[];
  readonly opts: ParsedOptions;
  readonly settings: Settings;
  readonly output: Output;
  readonly host: Host;
  /** Aborted on SIGINT or SIGTERM, unless the command handles signals itself. */
  readonly signal: AbortSignal;
  /** Creates the cluster client only on first use, because loading the client library doubles the startup time. */
  readonly cluster: () => Promise<Cluster>;
}

/** Resolves with the result to print, an exit status, or the numeric exit code of a child process. Rejects on failure. */
export type Command = (call: Call) => Promise<View | Exit | number>;
