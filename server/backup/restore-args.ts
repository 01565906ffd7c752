/** The command line of `quorate restore`. It accepts the server's options, so that both can share flags and variables. */
import { CommandLine } from '../config/command-line.ts';
import { ConfigError, loadConfig, type ServerConfig } from '../config/config.ts';
import type { Environment } from '../config/config-sources.ts';

/** Upper limit of `--bump-revision`: more revisions than any cluster creates between a backup and its restore. */
const BUMP_MAX = 1_000_000_000_000_000;

export const RESTORE_FLAGS = {
  'bump-revision': 'value',
  replace: 'switch',
  'skip-hash-check': 'switch',
  'wait-for-majority': 'switch',
  // Two flags of etcdutl are ignored: a revision bump always compacts, and the map size only tunes bbolt.
  'mark-compacted': 'switch',
  'initial-memory-map-size': 'value',
} as const;

export interface RestoreArgs {
  readonly file: string;
  readonly isChecked: boolean;
  readonly replaces: boolean;
  readonly waitsForMajority: boolean;
  readonly bumpRevision: number | undefined;
  /** The remaining arguments, which are parsed as server flags. */
  readonly others: readonly string[];
}

interface ConfigHost {
  readonly environment: Environment;
  printError(text: string): void;
}

/** Builds the member's configuration and prints the warnings about its settings. Throws ConfigError. */
export function restoreConfig({ others }: Pick<RestoreArgs, 'others'>, host: ConfigHost): ServerConfig {
  const loaded = loadConfig(others, host.environment, 'restore');
  if (loaded.action !== 'run') throw new ConfigError([`--${loaded.action} cannot be combined with restore`]);
  if (loaded.config.dataDir === ':memory:') throw new ConfigError(['data-dir: cannot restore into ":memory:"']);
  for (const warning of loaded.inputWarnings) host.printError(`quorate: warning: ${warning}\n`);
  return loaded.config;
}

/** Parses the arguments after the word `restore`. Throws ConfigError. */
export function parseRestoreArgs(args: readonly string[]): RestoreArgs {
  return readRestoreArgs(new CommandLine(args, RESTORE_FLAGS, { takesFile: true }));
}

/** Validates the flags that restore and import share. Throws ConfigError. */
export function readRestoreArgs(line: CommandLine<keyof typeof RESTORE_FLAGS>): RestoreArgs {
  const bump = line.get('bump-revision');
  return {
    file: line.file,
    isChecked: !line.isOn('skip-hash-check'),
    replaces: line.isOn('replace'),
    waitsForMajority: line.get('wait-for-majority') === undefined || line.isOn('wait-for-majority'),
    bumpRevision: bump === undefined ? undefined : parseBump(bump),
    others: line.others,
  };
}

function parseBump(text: string): number {
  if (/^\d{1,16}$/.test(text) && Number(text) <= BUMP_MAX) return Number(text);
  throw new ConfigError([`--bump-revision: ${JSON.stringify(text)}: must be a whole number from 0 to ${BUMP_MAX}`]);
}
