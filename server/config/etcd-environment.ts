/**
 * Decides which settings from ETCD_* variables and ETCD_CONFIG_FILE apply. Earlier releases ignored them, so a member
 * may have run for a long time with values that it never used. An upgrade must not move that member to another data
 * directory or cluster.
 */
import { existsSync, realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import { holdsMember } from '../storage/data-dir/data-directory.js';
import { optionsSchema } from './config-options.js';
import type { Given, GivenValue, Settings } from './config-sources.js';

/** Returns the member's own settings, completed by those of etcd's environment. */
export function withEtcdEnvironment({ own, etcd }: Given, defaultDataDir = defaultDirectory()): Settings {
  const offered = new Map([...etcd.values].filter(([name]) => !own.values.has(name)));
  const moved = offered.get('data-dir');
  if (moved !== undefined && !isSameDirectory(moved, defaultDataDir) && holdsMember(defaultDataDir))
    return keepDefaultDirectory(own, moved, resolve(defaultDataDir));

  const warnings = [...own.warnings, ...etcd.warnings];
  const forced = offered.get('force-new-cluster');
  offered.delete('force-new-cluster');
  if (forced !== undefined && optionsSchema.shape['force-new-cluster'].safeParse(forced.value).data !== false)
    warnings.push(`${forced.source} is ignored, because it would remove all other members: pass --force-new-cluster`);
  if (offered.size > 0)
    warnings.push(`using settings of etcd: ${[...offered.values()].map(({ source }) => source).join(', ')}`);

  const values = new Map([...offered, ...own.values]);
  // The refused options select a cluster to bootstrap, which has no effect on an existing member.
  const isBootstrapped = etcd.refusals.length > 0 && holdsMember(pathOf(values.get('data-dir')) ?? defaultDataDir);
  return {
    values,
    problems: [...own.problems, ...etcd.problems],
    refusals: isBootstrapped ? own.refusals : [...own.refusals, ...etcd.refusals],
    warnings: isBootstrapped ? [...warnings, ...etcd.refusals] : warnings,
  };
}

/** Ignores all of etcd's settings, which describe another member than the one in the default data directory. */
function keepDefaultDirectory(own: Settings, moved: GivenValue, directory: string): Settings {
  const other = pathOf(moved) ?? '';
  const conflict = `${moved.source} is ${JSON.stringify(moved.value)}, but the default data directory ${directory} holds a member`;
  const advice = 'Set --data-dir or QUORATE_DATA_DIR to the directory that this member must use';
  if (other !== '' && holdsMember(other)) return { ...own, problems: [...own.problems, `${conflict} too. ${advice}`] };
  const warning = `${conflict}: using that member and ignoring all ETCD_* variables. ${advice}`;
  return { ...own, warnings: [...own.warnings, warning] };
}

function defaultDirectory(): string {
  return optionsSchema.shape['data-dir'].parse(undefined);
}

function pathOf(given: GivenValue | undefined): string | undefined {
  return typeof given?.value === 'string' ? given.value : undefined;
}

function isSameDirectory(given: GivenValue, directory: string): boolean {
  const path = pathOf(given);
  return path !== undefined && realPath(path) === realPath(directory);
}

function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : resolve(path);
}
