/** `quorate import-etcd` restores the data of a running etcd or of its snapshot file, and verifies the result. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { NO_VERIFICATION } from '../common/connection-settings.ts';
import { openBackupInput, openBackupStream } from './backup/backup-input.ts';
import { compareRestored } from './backup/compare-restored.ts';
import { type SourceSettings, sourceMembers, sourceSnapshot, sourceStatus } from './backup/etcd-source.ts';
import { parseImportArgs } from './backup/import-args.ts';
import { chooseMembers } from './backup/import-members.ts';
import { type RestoreArgs, restoreConfig } from './backup/restore-args.ts';
import { restoreBackup } from './backup/restore-backup.ts';
import { describeRestoreError } from './backup/restore-failure.ts';
import { refuseRunningPeers } from './backup/running-peers.ts';
import { ConfigError, type ServerConfig } from './config/config.ts';
import type { ExitReason } from './host/exit-codes.ts';
import { messageOf } from './lib/quorate-error.ts';
import type { RestoreHost } from './restore.ts';
import { ownRecords } from './storage/etcd-snapshot/own-state.ts';
import { backupRevision, defaultBump } from './storage/etcd-snapshot/restored-state.ts';
import { savedMembers } from './storage/etcd-snapshot/saved-members.ts';
import { BackupError } from './storage/storage-errors.ts';

/**
 * The default of `--bump-revision`. It covers 27 hours of 10,000 writes per second after the snapshot. The clock-derived
 * revision of a restore would have 15 digits, and Lua clients such as APISIX write only 14.
 */
const REVISION_MARGIN = 1_000_000_000;

const USAGE = `Usage: quorate import-etcd [FILE] [--endpoints URLS] [flags]

Creates a data directory from a running etcd or from its snapshot file, and compares the result with the snapshot. etcd is only read.
Stop etcd's clients first. With both FILE and --endpoints, it imports the file and checks whether etcd has newer writes.
For a cluster, import the same file on every member. Without --initial-cluster or --peer-service, the members are etcd's, and --name or
--initial-advertise-peer-urls selects this one. If they match no member of etcd, the new cluster has a single member.

  --bump-revision N   continue N revisions after the snapshot's last revision. Default: ${REVISION_MARGIN}, or as in a restore for Quorate's data
  --endpoints URLS    client URLs of etcd, separated by commas. Default without FILE: ETCDCTL_ENDPOINTS
  --cacert FILE       CA certificate that verifies etcd (PEM). Default: ETCDCTL_CACERT
  --cert FILE         client certificate (PEM). Default: ETCDCTL_CERT
  --key FILE          key of the client certificate (PEM). Default: ETCDCTL_KEY
  --user NAME[:PASS]  a user with the role root. Default: ETCDCTL_USER
  --password PASS     the user's password. Default: ETCDCTL_PASSWORD
  --wait-for-majority=false
                      let this member serve alone. By default, it serves only after a majority has agreed on the imported cluster

All other flags are those of a restore, such as --data-dir and --name. See quorate restore --help.
`;

const NEXT_STEPS = [
  'next steps:',
  '  1. import the same snapshot on the other members, if there are any',
  '  2. stop all etcd members, and keep their data directories',
  "  3. start quorate on every member, with etcd's flags and the --data-dir of the import",
  '  4. check `etcdctl member list` and `quoratectl doctor`, then start the clients',
];

/** Runs the command. `host.args` holds the arguments after the word `import-etcd`. */
export async function importEtcd(host: RestoreHost): Promise<ExitReason> {
  if (host.args.includes('--help') || host.args.includes('-h')) {
    host.printOut(USAGE);
    return 'stopped';
  }
  let origin = 'etcd';
  try {
    const args = parseImportArgs(host.args, host.environment);
    const { source } = args;
    if (args.file !== '') origin = args.file;
    else if (source === undefined) throw new ConfigError(['pass a snapshot file or --endpoints']);
    const config = restoreConfig(args, host);
    if (source?.tls.rejectUnauthorized === false) host.printError(`quorate: warning: ${NO_VERIFICATION}\n`);
    if (args.replaces && existsSync(join(config.dataDir, 'member'))) {
      throw new ConfigError([`--replace would move etcd's files out of ${config.dataDir}: use another --data-dir`]);
    }
    host.printOut(`${[...(await runImport(config, args, source, host)), ...NEXT_STEPS].join('\n')}\n`);
    return 'stopped';
  } catch (error: unknown) {
    const [reason, message] = describeRestoreError(error, origin);
    host.printError(`quorate: ${message}\n`);
    return reason;
  }
}

async function runImport(
  config: ServerConfig,
  args: RestoreArgs,
  source: SourceSettings | undefined,
  { clock, environment }: RestoreHost,
): Promise<readonly string[]> {
  const notes: string[] = [];
  let revision = 0;
  const summary = await restoreBackup({
    ...args,
    config,
    clock,
    isImport: true,
    openInput: (directory) =>
      args.file === '' && source !== undefined
        ? openBackupStream(sourceSnapshot(source), directory)
        : openBackupInput(args.file, directory),
    inspect: async (backup) => {
      revision = backupRevision(backup);
      // Queues and partitions use revisions as fencing tokens, so data of Quorate keeps the default of a restore.
      const isFromEtcd = ownRecords(backup).next().done === true;
      const bumpRevision = args.bumpRevision ?? (isFromEtcd && !config.smallRevisions ? REVISION_MARGIN : undefined);
      const status = source && (await sourceStatus(source));
      if (status !== undefined)
        refuseReuse(
          revision,
          status.revision,
          bumpRevision ?? defaultBump(revision, clock.wallTime(), config.smallRevisions),
        );
      // The live list comes first, because a snapshot of etcd can still contain members from before a restore.
      const members = (status && (await sourceMembers(status.endpoint, source))) ?? savedMembers(backup);
      const chosen = chooseMembers(members, args.others, environment);
      if (args.replaces) await refuseRunningPeers(chosen.config);
      return {
        config: chosen.config,
        bumpRevision,
        verify: async (engine) => void notes.push(await compareRestored(backup, engine), ...chosen.notes),
      };
    },
  });
  return [...summary, ...notes, await laterWrites(revision, source)];
}

/** Throws BackupError if the new cluster would issue revisions that etcd has already issued. */
function refuseReuse(saved: number, current: number, bumpRevision: number): void {
  if (saved + bumpRevision >= current) return;
  const problem = `etcd was written to after the snapshot, so --bump-revision=${bumpRevision} would reuse revisions`;
  const advice = 'Save a new snapshot, or raise --bump-revision on all members';
  throw new BackupError('OUTDATED', `${problem}: the snapshot has revision ${saved}, etcd has ${current}. ${advice}`);
}

/** Describes whether etcd has created revisions since the snapshot. The import has succeeded, so it never rejects. */
async function laterWrites(saved: number, source: SourceSettings | undefined): Promise<string> {
  const unknown = 'not checked whether etcd was written to after the snapshot';
  if (source === undefined) return `${unknown}: that needs --endpoints`;
  const current = await sourceStatus(source).then(({ revision }) => revision, messageOf);
  if (typeof current === 'string') return `warning: ${unknown}: ${current}`;
  if (current === saved) return `etcd is still at revision ${saved}: no key was written after the snapshot`;
  const revisions = `the snapshot has revision ${saved}, etcd has ${current}`;
  if (current < saved) return `warning: the snapshot is not from this etcd: ${revisions}`;
  return `warning: etcd was written to after the snapshot: ${revisions}. The import lacks those writes: stop all clients, and import again into an empty data directory`;
}
