/** The command line of `quorate restore`. It accepts the server's options, so that both can share flags and variables. */
import { ConfigError, loadConfig, type ServerConfig } from '../config/config.js';
import type { Environment } from '../config/config-sources.js';

/** Upper limit of `--bump-revision`: more revisions than any cluster creates between a backup and its restore. */
const BUMP_MAX = 1_000_000_000_000_000;

export interface RestoreArgs {
  readonly file: string;
  readonly isChecked: boolean;
  readonly replaces: boolean;
  readonly bumpRevision: number | undefined;
  /** The remaining arguments, which are parsed as server flags. */
  readonly others: readonly string[];
}

interface ConfigHost {
  readonly environment: Environment;
  printError(text: string): void;
}

/** Builds the member's configuration and prints the warnings about etcd's settings. Throws ConfigError. */
export function restoreConfig({ others }: RestoreArgs, host: ConfigHost): ServerConfig {
  const loaded = loadConfig(others, host.environment, 'restore');
  if (loaded.action !== 'run') throw new ConfigError([`--${loaded.action} cannot be combined with restore`]);
  if (loaded.config.dataDir === ':memory:') throw new ConfigError(['data-dir: cannot restore into ":memory:"']);
  for (const warning of loaded.etcdWarnings) host.printError(`quorate: warning: ${warning}\n`);
  return loaded.config;
}

/** Parses the restore flags. Throws ConfigError. */
export function parseRestoreArgs(args: readonly string[]): RestoreArgs {
  const [first = ''] = args;
  const file = first.startsWith('-') && first !== '-' ? '' : first;
  const others: string[] = [];
  let isChecked = true;
  let replaces = false;
  let bump: string | undefined;
  const rest = args.slice(file === '' ? 0 : 1);
  for (let place = 0; place < rest.length; place += 1) {
    const arg = rest[place] ?? '';
    const [, name, value] =
      /^--?(replace|skip-hash-check|mark-compacted|bump-revision|initial-memory-map-size)(?:=(.*))?$/s.exec(arg) ?? [];
    if (name === undefined) others.push(arg);
    // etcdutl's `--initial-memory-map-size` only tunes bbolt, so it is ignored with its value.
    else if (name === 'initial-memory-map-size') place += value === undefined ? 1 : 0;
    else if (name === 'bump-revision') {
      bump = value ?? rest[place + 1] ?? '';
      if (value === undefined) place += 1;
    } else {
      // etcdutl's `--mark-compacted` is accepted and ignored: a revision bump always compacts the earlier revisions.
      const isOn = switchOf(name, value);
      if (name === 'skip-hash-check') isChecked = !isOn;
      if (name === 'replace') replaces = isOn;
    }
  }
  return { file, isChecked, replaces, bumpRevision: bump === undefined ? undefined : numberOf(bump), others };
}

function switchOf(name: string, text = 'true'): boolean {
  if (text === 'true' || text === 'false') return text === 'true';
  throw new ConfigError([`--${name}: ${JSON.stringify(text)}: must be true or false`]);
}

function numberOf(text: string): number {
  if (/^\d{1,16}$/.test(text) && Number(text) <= BUMP_MAX) return Number(text);
  throw new ConfigError([`--bump-revision: ${JSON.stringify(text)}: must be a whole number from 0 to ${BUMP_MAX}`]);
}
