/**
 * `quorate restore FILE` creates the data directory of a new cluster's first member from a backup of Quorate or etcd.
 * It accepts the server's options, so that both commands can share flags, variables and a config file.
 */
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { openBackupInput } from './backup/backup-input.js';
import { ConfigError, loadConfig, type ServerConfig } from './config/config.js';
import { type ExitReason, FatalError } from './host/exit-codes.js';
import { messageOf } from './lib/quorate-error.js';
import { startFailure } from './wiring/exit-mapping.js';
import type { HostProcess } from './run.js';
import { nodeSecrets } from './secrets/node-secrets.js';
import { openDataDirectory } from './storage/data-dir/data-directory.js';
import { chooseEngine, createEngine, thisHost } from './storage/choose-engine.js';
import { openBackupFile } from './storage/etcd-snapshot/backup-file.js';
import type { RestoredState } from './storage/etcd-snapshot/restored-state.js';
import { hexId, type MemberIdentity, readIdentity } from './storage/data-dir/identity.js';
import { replaceData } from './backup/replace-data.js';
import { refuseRunningPeers } from './backup/running-peers.js';
import { restoreMember } from './backup/restore-member.js';
import { LAST_RESERVED } from './state/model/caller.js';
import { LeasedKeys } from './state/lease/leased-keys.js';
import type { MemberRecord } from './state/model/result.js';
import { BackupError } from './storage/storage-errors.js';

/** Upper limit of `--bump-revision`: more revisions than any cluster creates between a backup and its restore. */
const BUMP_MAX = 1_000_000_000_000_000;

const USAGE = `Usage: quorate restore FILE [flags]

Creates a data directory from a backup that \`etcdctl snapshot save\` took from Quorate or from etcd 3.4 or newer. The member that starts
there is the first member of a new cluster. Other members join it with empty data directories.
FILE may be compressed with gzip, and may be a pipe, or - for stdin.

  --bump-revision N   continue N revisions after the backup's last revision. 0 keeps all history, and is safe only if nothing was written
                      after the backup. Default: above every revision that the old cluster can have issued. Fencing tokens always
                      continue above all old tokens
  --replace           replace existing data once the restore has succeeded, and keep it in <data-dir>.before-restore. Fails while a
                      member runs on the data directory or a peer accepts connections
  --skip-hash-check   accept a file without a checksum, such as a copy of etcd's member/snap/db

All other flags, variables and the config file are the server's: --data-dir, --name, --initial-cluster and so on. See quorate --help.
Certificate and password files are not read, and need not exist.
`;

interface RestoreArgs {
  readonly file: string;
  readonly isChecked: boolean;
  readonly replaces: boolean;
  readonly bumpRevision: number | undefined;
  /** The remaining arguments, which are parsed as server flags. */
  readonly others: readonly string[];
}

type RestoreHost = Pick<HostProcess, 'args' | 'environment' | 'clock' | 'printOut' | 'printError'>;

/** Runs the command. `host.args` holds the arguments after the word `restore`. */
export async function restore(host: RestoreHost): Promise<ExitReason> {
  if (host.args.includes('--help') || host.args.includes('-h')) {
    host.printOut(USAGE);
    return 'stopped';
  }
  try {
    const parsed = parseRestoreArgs(host.args);
    if (parsed.file === '') throw new ConfigError(['the first argument must be the backup file: quorate restore FILE']);
    const loaded = loadConfig(parsed.others, host.environment, 'restore');
    if (loaded.action !== 'run') throw new ConfigError([`--${loaded.action} cannot be combined with restore`]);
    const { config } = loaded;
    if (config.dataDir === ':memory:') throw new ConfigError(['data-dir: cannot restore into ":memory:"']);
    host.printOut(await (parsed.replaces ? replaceWithBackup : restoreTo)(config, parsed, host));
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
  return [failure instanceof FatalError ? failure.reason : 'unexpected', messageOf(failure)];
}

/** Parses the restore flags. Throws ConfigError. */
function parseRestoreArgs(args: readonly string[]): RestoreArgs {
  const [first = ''] = args;
  const file = first.startsWith('-') && first !== '-' ? '' : first;
  const others: string[] = [];
  let isChecked = true;
  let replaces = false;
  let bump: string | undefined;
  const rest = args.slice(file === '' ? 0 : 1);
  for (let place = 0; place < rest.length; place += 1) {
    const arg = rest[place] ?? '';
    const [, name, value] = /^--?(replace|skip-hash-check|mark-compacted|bump-revision)(?:=(.*))?$/s.exec(arg) ?? [];
    if (name === undefined) others.push(arg);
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

/** Restores the backup in place of existing data, and returns the summary to print. */
async function replaceWithBackup(config: ServerConfig, args: RestoreArgs, host: RestoreHost): Promise<string> {
  await refuseRunningPeers(config);
  const { result, formerData } = await replaceData(config, (staging) => restoreTo(config, args, host, staging));
  return formerData === undefined ? result : `${result}the former data is in ${formerData}\n`;
}

/** Restores the backup into `target`, and returns the summary to print. */
async function restoreTo(
  config: ServerConfig,
  { file, isChecked, bumpRevision }: RestoreArgs,
  { clock }: RestoreHost,
  target = config.dataDir,
): Promise<string> {
  const opened = await openBackupFile(await openBackupInput(file, target), { isChecked });
  try {
    const directory = await openDataDirectory(target);
    const made = await readIdentity(directory.identityFile);
    const { engine: name } = chooseEngine(config.storageEngine, made?.engine, thisHost());
    const location = directory.engineLocation(name);
    const identity = { clusterId: newId(), memberId: newId() };
    const leased = new LeasedKeys();
    const restored = await restoreMember({
      backup: opened.backup,
      newEngine: () => createEngine(name, location, { isBulkLoad: true }),
      identityFile: directory.identityFile,
      identity,
      members: membersOf(config, identity),
      clear: () => rm(location, { recursive: true, force: true }),
      nowMs: clock.wallTime(),
      newKey: () => nodeSecrets.newKey(),
      attachLease: (key, lease) => leased.attach(key, lease),
      lastReservedId: LAST_RESERVED,
      ...(bumpRevision !== undefined && { bumpRevision }),
    });
    return summaryOf(restored, config, identity);
  } finally {
    await opened.close();
  }
}

/** Returns a random cluster or member id. It is never 0, which means "none". */
function newId(): bigint {
  return randomBytes(8).readBigUInt64BE() | 1n;
}

/**
 * Returns the member list of the restored cluster. The other members of `--initial-cluster` are recorded as removed, so
 * that when they start with empty disks they join this cluster instead of bootstrapping another.
 */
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
    `restored revision ${found.revision}: ${revisions} key revisions, ${leases} leases, ${users} users, ${locks} locks`,
    ...warnings,
    `${dataDir} holds member ${hexId(memberId)} "${name}" of the new cluster ${hexId(clusterId)}, which continues after revision ${revision}`,
    `start it with the same --name and --data-dir; other members join it with empty data directories`,
    '',
  ].join('\n');
}
