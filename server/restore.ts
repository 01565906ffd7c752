/** `quorate restore FILE` creates a data directory of a new cluster from a backup of Quorate or etcd. */
import { openBackupInput } from './backup/backup-input.ts';
import { parseRestoreArgs, restoreConfig } from './backup/restore-args.ts';
import { restoreBackup } from './backup/restore-backup.ts';
import { describeRestoreError } from './backup/restore-failure.ts';
import { ConfigError } from './config/config.ts';
import type { ExitReason } from './host/exit-codes.ts';
import type { HostProcess } from './run.ts';

const USAGE = `Usage: quorate restore FILE [flags]

Creates a data directory of a new cluster from a backup that \`etcdctl snapshot save\` took from Quorate or from etcd 3.4 or newer.
Restore the same file on every member with the same --initial-cluster: one of the restored members founds the cluster,
and the others join it. Or restore one member, start the others with empty data directories, and add them.
FILE may be compressed with gzip, and may be a pipe, or - for stdin.

  --bump-revision N   continue N revisions after the backup's last revision. 0 keeps all history, and is safe only if nothing was written
                      after the backup. Default: above every revision that the old cluster can have issued, which has 15 digits.
                      Fencing tokens of locks always continue above all old tokens
  --replace           replace existing data once the restore has succeeded, and keep it in <data-dir>.before-restore. Fails while a
                      member runs on the data directory or a peer accepts connections
  --skip-hash-check   accept a file without a checksum, such as a copy of etcd's member/snap/db
  --small-revisions   continue at a revision of at most 14 digits, for Lua clients. It still grows with the time of the restore
  --wait-for-majority=false
                      let this member serve alone. Its writes are lost if the other members return with the old cluster.
                      By default, it serves only after a majority of --initial-cluster has agreed on the restored cluster

All other flags, variables and the config file are the server's: --data-dir, --name, --initial-cluster and so on. See quorate --help.
Certificate and password files are not read, and need not exist.
`;

export type RestoreHost = Pick<HostProcess, 'args' | 'environment' | 'clock' | 'printOut' | 'printError'>;

/** Runs the command. `host.args` holds the arguments after the word `restore`. */
export async function restore(host: RestoreHost): Promise<ExitReason> {
  if (host.args.includes('--help') || host.args.includes('-h')) {
    host.printOut(USAGE);
    return 'stopped';
  }
  let file = '';
  try {
    const parsed = parseRestoreArgs(host.args);
    file = parsed.file;
    if (file === '') throw new ConfigError(['the backup file is missing: quorate restore FILE']);
    const config = restoreConfig(parsed, host);
    const openInput = (directory: string) => openBackupInput(file, directory);
    const summary = await restoreBackup({ ...parsed, config, clock: host.clock, openInput });
    host.printOut(`${summary.join('\n')}\n`);
    return 'stopped';
  } catch (error: unknown) {
    const [reason, message] = describeRestoreError(error, file);
    host.printError(`quorate: ${message}\n`);
    return reason;
  }
}
