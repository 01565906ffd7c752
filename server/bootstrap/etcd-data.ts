/**
 * Refuses a data directory that holds only etcd's files. A member that ignored them would bootstrap an empty
 * cluster, without authentication, at the address where clients expect their data.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { shellWord } from '../../common/format.ts';
import type { ServerConfig } from '../config/config.ts';
import { FatalError } from '../host/exit-codes.ts';
import type { Logger } from '../lib/logger.ts';
import { IDENTITY_FILE } from '../storage/data-dir/data-directory.ts';
import { findEtcdData } from '../storage/data-dir/etcd-files.ts';

/**
 * Throws FatalError if the data directory holds etcd's data and no member. If it holds both, only a warning is logged:
 * the data was restored in place, or a cluster was bootstrapped there, which may have acknowledged
 * writes.
 */
export function checkEtcdData({ dataDir, name }: Pick<ServerConfig, 'dataDir' | 'name'>, logger: Logger): void {
  const refusal = etcdDataRefusal(dataDir, ['--data-dir', resolve(dataDir), '--name', name]);
  if (refusal !== undefined) throw new FatalError('badDataDir', refusal);
  const found = findEtcdData(dataDir);
  if (found === undefined) return;
  const message = `the data directory also holds files of etcd, which this member does not read. If their data was restored, move them \
elsewhere. If keys or users of etcd are missing, run \`quorate restore\` with an empty data directory`;
  logger.warn(message, { etcdData: found.path });
}

/** If `dataDir` holds only etcd's data, returns an error message with migration commands that use `startFlags`. */
export function etcdDataRefusal(dataDir: string, startFlags: readonly string[]): string | undefined {
  const found = existsSync(join(dataDir, IDENTITY_FILE)) ? undefined : findEtcdData(dataDir);
  if (found === undefined) return undefined;
  const restore = (...args: readonly string[]): string =>
    `  quorate restore ${[...args, ...startFlags].map(shellWord).join(' ')}`;
  const fromDatabase = [
    'Or, if etcd was shut down cleanly and this member was up to date, restore its database:',
    restore(found.path, '--skip-hash-check'),
  ];
  return [
    `the data directory holds the data of etcd (${found.path}), which Quorate cannot open. Nothing was changed.`,
    'To migrate it, start etcd again, stop its clients, and run (with the endpoints and credentials of your etcd):',
    '  etcdctl snapshot save etcd-snapshot.db',
    restore('etcd-snapshot.db', '--bump-revision=0'),
    ...(found.isDatabase ? fromDatabase : []),
    'Then stop etcd and start this member again.',
    'For a cluster, restore the same snapshot on every member, each with the --initial-cluster and --initial-advertise-peer-urls of its etcd.',
    'Without --initial-cluster, restore one member only: the others join it with an empty --data-dir.',
    'To migrate a whole cluster with its flags, see `quorate import-etcd --help`.',
  ].join('\n');
}
