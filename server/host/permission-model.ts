import { FatalError } from './exit-codes.ts';

const REFUSAL = `cannot use a data directory: the permission model of Node.js forbids fsync, and no flag allows it. \
Run Node.js without --permission and --permission-audit`;

/** Throws FatalError for a data directory on disk under Node.js's permission model. Call it before any file is written. */
export function refusePermissionModel(dataDir: string): void {
  if (dataDir !== ':memory:' && process.permission !== undefined) throw new FatalError('storageUnavailable', REFUSAL);
}
