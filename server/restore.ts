/**
 * `quorate restore FILE`: makes the data directory of the first member of a new cluster from a backup of Quorate or etcd. It takes the
 * options of a start, so that both can share their flags, variables and config file.
 */
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { openBackupInput } from './backup/backup-input.js';
import { ConfigError, loadConfig, type ServerConfig } from './config/config.js';
import { type ExitReason, FatalError } from './host/exit-codes.js';
import { startFailure } from './wiring/exit-mapping.js';
import type { HostProcess } from './run.js';
import { nodeSecrets } from './secrets/node-secrets.js';
import { openDataDirectory } from './storage/data-dir/data-directory.js';
import { chooseEngine, createEngine, thisHost } from './storage/choose-engine.js';
import { openBackupFile } from './storage/etcd-snapshot/backup-file.js';
import type { RestoredState } from './storage/etcd-snapshot/restored-state.js';
import { hexId, type MemberIdentity, readIdentity } from './storage/data-dir/identity.js';
import { restoreMember } from './backup/restore-member.js';
import { LAST_RESERVED } from './state/model/caller.js';
import { LeasedKeys } from './state/lease/leased-keys.js';
import type { MemberRecord } from './state/model/result.js';
import { BackupError } from './storage/storage-errors.js';

/** Above what anybody has counted between a backup and its use. */
const BUMP_MAX = 1_000_000_000_000_000;

const USAGE = `Usage: quorate restore FILE [flags]

Makes a data directory from a backup: a file of \`etcdctl snapshot save\`, taken from Quorate or from etcd 3.4 and newer. The member that starts
there is the first one of a new cluster. Others join it with an empty data directory.
FILE may be compressed with gzip, and may be a pipe, or - for stdin.

  --bump-revision N   go on N revisions after the last one of the backup. 0 keeps all history, and is safe only if nothing was written
                      after the backup. Default: above every revision that the former cluster can have given out. Fencing tokens go on above
                      all former ones, whatever N is
  --skip-hash-check   take a file without a checksum: a copy of etcd's member/snap/db

All other flags, variables and the config file are those of a start: --data-dir, --name, --initial-cluster and so on. See quorate --help.
`;

interface Wishes {
  readonly file: string;
  readonly isChecked: boolean;
  readonly bumpRevision: number | undefined;
  /** For the start as well. */
  readonly others: readonly string[];
}

type RestoreHost = Pick<HostProcess, 'args' | 'environment' | 'clock' | 'printOut' | 'printError'>;

/** `args`: after the word `restore`. */
export async function restore(host: RestoreHost): Promise<ExitReason> {
  if (host.args.includes('--help') || host.args.includes('-h')) {
    host.printOut(USAGE);
    return 'stopped';
  }
  try {
    const wishes = wishesOf(host.args);
    if (wishes.file === '') throw new ConfigError(['name the backup first: quorate restore FILE']);
    const loaded = loadConfig(wishes.others, host.environment);
    if (loaded.action !== 'run') throw new ConfigError([`--${loaded.action} stands alone`]);
    const { config } = loaded;
    if (config.dataDir === ':memory:') throw new ConfigError(['data-dir: ":memory:" keeps nothing']);
    host.printOut(await restoreTo(config, wishes, host));
    return 'stopped';
  } catch (error: unknown) {
    const [reason, message] = failureOf(error, host.args[0] ?? '');
    host.printError(`quorate: ${message}\n`);
    return reason;
  }
}

function failureOf(error: unknown, file: string): readonly [ExitReason, string] {
  if (error instanceof ConfigError) return ['badConfig', error.message];
  if (error instanceof BackupError)
    return ['badBackup', `${JSON.stringify(file)} cannot be restored: ${error.message}`];
  const failure = startFailure(error);
  const message = failure instanceof Error ? failure.message : String(failure);
  return [failure instanceof FatalError ? failure.reason : 'unexpected', message];
}

/** Throws ConfigError. */
function wishesOf(args: readonly string[]): Wishes {
  const [first = ''] = args;
  const file = first.startsWith('-') && first !== '-' ? '' : first;
  const others: string[] = [];
  let isChecked = true;
  let bump: string | undefined;
  const rest = args.slice(file === '' ? 0 : 1);
  for (let place = 0; place < rest.length; place += 1) {
    const arg = rest[place] ?? '';
    const [, name, value] = /^--?(skip-hash-check|mark-compacted|bump-revision)(?:=(.*))?$/s.exec(arg) ?? [];
    if (name === undefined) others.push(arg);
    else if (name === 'bump-revision') {
      bump = value ?? rest[place + 1] ?? '';
      if (value === undefined) place += 1;
    } else {
      // With etcd's `mark-compacted` the file is restored as it always is here.
      const isOn = switchOf(name, value);
      if (name === 'skip-hash-check') isChecked = !isOn;
    }
  }
  return { file, isChecked, bumpRevision: bump === undefined ? undefined : numberOf(bump), others };
}

function switchOf(name: string, text = 'true'): boolean {
  if (text === 'true' || text === 'false') return text === 'true';
  throw new ConfigError([`--${name}: ${JSON.stringify(text)}: must be true or false`]);
}

function numberOf(text: string): number {
  if (/^\d{1,16}$/.test(text) && Number(text) <= BUMP_MAX) return Number(text);
  throw new ConfigError([`--bump-revision: ${JSON.stringify(text)}: must be a whole number from 0 to ${BUMP_MAX}`]);
}

/** Answers what to tell about it. */
async function restoreTo(
  config: ServerConfig,
  { file, isChecked, bumpRevision }: Wishes,
  { clock }: RestoreHost,
): Promise<string> {
  const opened = await openBackupFile(await openBackupInput(file, config.dataDir), { isChecked });
  try {
    const directory = await openDataDirectory(config.dataDir);
    const made = await readIdentity(directory.identityFile);
    const { engine: name } = chooseEngine(config.storageEngine, made?.engine, thisHost());
    const location = directory.engineLocation(name);
    const identity = { clusterId: newId(), memberId: newId() };
    const leased = new LeasedKeys();
    const restored = await restoreMember({
      backup: opened.backup,
      newEngine: () => createEngine(name, location, { isFilled: true }),
      identityFile: directory.identityFile,
      identity,
      members: membersOf(config, identity),
      clear: () => rm(location, { recursive: true, force: true }),
      nowMs: clock.wallTime(),
      newKey: () => nodeSecrets.newKey(),
      hang: (key, lease) => leased.hang(key, lease),
      lastReservedId: LAST_RESERVED,
      ...(bumpRevision !== undefined && { bumpRevision }),
    });
    return summaryOf(restored, config, identity);
  } finally {
    await opened.close();
  }
}

/** 0 means none. */
function newId(): bigint {
  return randomBytes(8).readBigUInt64BE() | 1n;
}

/** Those that are listed beside this one come back with empty disks. As former members they are told that there is a cluster to join. */
function membersOf({ name, initialCluster, initialAdvertisePeerUrls }: ServerConfig, { memberId }: MemberIdentity) {
  const others = initialCluster.filter((member) => member.name !== name);
  const peerUrls = initialAdvertisePeerUrls.map(({ url }) => url);
  return [
    { id: memberId, name, peerUrls, clientUrls: [] },
    ...others.map((other): MemberRecord => ({ ...other, clientUrls: [], isRemoved: true })),
  ];
}

function summaryOf(
  { revision, found, warnings }: RestoredState,
  { name, dataDir }: ServerConfig,
  { clusterId, memberId }: MemberIdentity,
): string {
  const { revisions, leases, users, locks } = found;
  return [
    `restored revision ${found.revision}: ${revisions} changes of keys, ${leases} leases, ${users} users, ${locks} locks`,
    ...warnings,
    `${dataDir} holds member ${hexId(memberId)} "${name}" of the new cluster ${hexId(clusterId)}, which goes on after revision ${revision}`,
    `start it with the same --name and --data-dir; other members join it with empty data directories`,
    '',
  ].join('\n');
}
