/**
 * Decides which settings from ETCD_* variables and ETCD_CONFIG_FILE apply. They may be left over from etcd or meant
 * for another program, so they must not move an existing member to another data directory or cluster.
 */
import { accessSync, constants, existsSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { holdsMember, IDENTITY_FILE } from '../storage/data-dir/data-directory.ts';
import { findEtcdData } from '../storage/data-dir/etcd-files.ts';
import { systemErrorCode } from '../storage/files.ts';
import { type OptionName, optionsSchema } from './config-options.ts';
import type { Given, GivenValue, Settings } from './config-sources.ts';
import { OPTION_PAIRS, pairProblems } from './option-pairs.ts';

/** The command that uses a configuration. A restore creates a new member and reads no certificate or password files. */
export type Purpose = 'serve' | 'restore';

export interface MergedSettings extends Settings {
  /** Whether etcd's settings choose the log level or outputs, and so may hide the warnings. */
  readonly isLogSetByEtcd: boolean;
}

/**
 * The options whose unusable values an existing member ignores. None of them affects TLS, authentication or a listen
 * address. The options of one group depend on each other, so they are ignored together.
 */
const DISPENSABLE: readonly (readonly OptionName[])[] = [
  ...OPTION_PAIRS,
  ['initial-cluster'],
  ['initial-cluster-state'],
  ['snapshot-count'],
  ['snapshot-catchup-entries'],
  ['quota-backend-bytes'],
  ['max-learners'],
  ['max-request-bytes'],
  ['max-txn-ops'],
  ['max-concurrent-streams'],
  ['watch-progress-interval'],
  ['log-level'],
  ['log-format'],
  ['log-outputs'],
];

/** Returns the member's own settings, completed by those of etcd's environment. */
export function withEtcdEnvironment(
  given: Given,
  purpose: Purpose,
  defaultDataDir = defaultDirectory(),
): MergedSettings {
  const { own } = given;
  const etcd = applicableSettings(given, purpose, defaultDataDir);
  return {
    values: new Map([...etcd.values, ...own.values]),
    problems: [...own.problems, ...etcd.problems],
    refusals: [...own.refusals, ...etcd.refusals],
    warnings: [...own.warnings, ...etcd.warnings],
    isLogSetByEtcd: etcd.values.has('log-level') || etcd.values.has('log-outputs'),
  };
}

/** Returns those of etcd's settings that apply. */
function applicableSettings({ own, etcd }: Given, purpose: Purpose, defaultDataDir: string): Settings {
  const values = new Map([...etcd.values].filter(([name]) => !own.values.has(name)));
  const moved = values.get('data-dir');
  if (moved !== undefined && !isSameDirectory(moved, defaultDataDir) && holdsMember(defaultDataDir))
    return keepDefaultDirectory(moved, resolve(defaultDataDir), purpose);

  const chosen = own.values.get('data-dir');
  const overridden = checkOverriddenDirectory(chosen, etcd.values.get('data-dir'), purpose);
  const warnings = [...etcd.warnings, ...overridden.warnings];
  const forced = values.get('force-new-cluster');
  values.delete('force-new-cluster');
  if (forced !== undefined && optionsSchema.shape['force-new-cluster'].safeParse(forced.value).data !== false)
    warnings.push(`${forced.source} is ignored, because it would remove all other members: pass --force-new-cluster`);

  const isExisting = purpose === 'serve' && holdsMember(givenPath(chosen ?? moved) ?? defaultDataDir);
  if (isExisting) warnings.push(...removeUnusable(values));
  warnings.push(...removeConflicting(values, own.values));
  if (values.size > 0)
    warnings.push(`using settings of etcd: ${[...values.values()].map(({ source }) => source).join(', ')}`);
  return {
    values,
    problems: [...etcd.problems, ...overridden.problems],
    // The refused options select a cluster to bootstrap, which has no effect on an existing member.
    refusals: isExisting ? [] : etcd.refusals,
    warnings: isExisting ? [...warnings, ...etcd.refusals] : warnings,
  };
}

/** Deletes each dispensable group that has an unusable value, and returns a warning for each deleted value. */
function removeUnusable(values: Map<OptionName, GivenValue>): string[] {
  const warnings: string[] = [];
  for (const group of DISPENSABLE) {
    const given = [...values].filter(([name]) => group.includes(name));
    const [reason] = given.flatMap(([name, { value, source }]) => {
      const issues = optionsSchema.shape[name].safeParse(value).error?.issues ?? [];
      return issues.map(({ message }) => `${source}: ${JSON.stringify(value)}: ${message}`);
    });
    if (reason === undefined) continue;
    for (const [name, { source }] of given) {
      values.delete(name);
      warnings.push(`${source} is ignored, because of an unusable value: ${reason}`);
    }
  }
  return warnings;
}

/** Deletes each value that conflicts with the own setting of its pair, and returns a warning for each. */
function removeConflicting(values: Map<OptionName, GivenValue>, own: Settings['values']): string[] {
  const warnings: string[] = [];
  for (const pair of OPTION_PAIRS) {
    const ofEtcd = [...values].find(([name]) => pair.includes(name));
    const ofOwn = [...own].find(([name]) => pair.includes(name));
    if (ofEtcd === undefined || ofOwn === undefined) continue;
    const parsed = optionsSchema.safeParse({ [ofEtcd[0]]: ofEtcd[1].value, [ofOwn[0]]: ofOwn[1].value }).data;
    const [problem] = parsed === undefined ? [] : pairProblems(parsed);
    if (problem === undefined) continue;
    values.delete(ofEtcd[0]);
    warnings.push(
      `${ofEtcd[1].source} is ignored, because it conflicts with ${ofOwn[1].source}: ${problem.join(': ')}`,
    );
  }
  return warnings;
}

/** Ignores all of etcd's settings, which describe another member than the one in the default data directory. */
function keepDefaultDirectory(moved: GivenValue, directory: string, purpose: Purpose): Settings {
  const none: Settings = { values: new Map(), problems: [], refusals: [], warnings: [] };
  const other = givenPath(moved) ?? '';
  const conflict = `${moved.source} is ${JSON.stringify(moved.value)}, but the default data directory ${directory} holds a member`;
  const advice = 'Set --data-dir or QUORATE_DATA_DIR to the directory that this member must use';
  if (other !== '' && holdsMember(other)) return { ...none, problems: [`${conflict} too. ${advice}`] };
  if (purpose === 'restore') return { ...none, problems: [`${conflict}. ${advice}`] };
  return { ...none, warnings: [`${conflict}: using that member and ignoring all ETCD_* variables. ${advice}`] };
}

/**
 * The image and the systemd unit set QUORATE_DATA_DIR. If they replace etcd without an import, the member must not
 * bootstrap an empty cluster, without users, at etcd's address.
 */
function checkOverriddenDirectory(
  chosen: GivenValue | undefined,
  overridden: GivenValue | undefined,
  purpose: Purpose,
): Pick<Settings, 'problems' | 'warnings'> {
  const used = givenPath(chosen);
  const unused = givenPath(overridden);
  if (used === undefined || unused === undefined || realPath(used) === realPath(unused))
    return { problems: [], warnings: [] };
  const conflict = `${chosen?.source} (${used}) overrides ${overridden?.source} (${unused})`;
  // A member that is still bootstrapping or joining has an identity file, although `holdsMember` may be false for it.
  const isNew = purpose === 'serve' && !existsSync(join(used, IDENTITY_FILE));
  const content = isNew ? describeData(unused) : undefined;
  if (content === undefined) return { problems: [], warnings: [conflict] };
  const advice = `To keep the data, migrate it with \`quorate import-etcd\` or use the directory that holds the member. \
To start without it, remove ${overridden?.source}`;
  return { problems: [`${conflict}, which ${content}, but ${used} holds no member. ${advice}`], warnings: [] };
}

/** Describes the data in a directory, or returns undefined if it has none. */
function describeData(directory: string): string | undefined {
  try {
    accessSync(directory, constants.X_OK);
  } catch (error) {
    // etcd creates its data directory with mode 0700, often as another user.
    return systemErrorCode(error) === 'EACCES' ? 'is not readable and may hold the data of etcd' : undefined;
  }
  if (holdsMember(directory)) return 'holds a member';
  return findEtcdData(directory) === undefined ? undefined : 'holds the data of etcd';
}

function defaultDirectory(): string {
  return optionsSchema.shape['data-dir'].parse(undefined);
}

function givenPath(given: GivenValue | undefined): string | undefined {
  return typeof given?.value === 'string' ? given.value : undefined;
}

function isSameDirectory(given: GivenValue, directory: string): boolean {
  const path = givenPath(given);
  return path !== undefined && realPath(path) === realPath(directory);
}

function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : resolve(path);
}
