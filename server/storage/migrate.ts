/** Rejects data that this release cannot read, and migrates older data to the newest format. */
import { identityOp } from './codec/record-ops.js';
import type { Engine } from './engine/engine.js';
import type { Migration, StoreVersion } from './formats.js';
import type { MemberIdentity } from './data-dir/identity.js';
import { DataDirectoryError } from './storage-errors.js';

/** Throws if the data is too new. Call it before decoding any other record, whose encoding may have changed. */
export function checkVersion({ format, level }: StoreVersion, known: StoreVersion): void {
  if (format > known.format) refuse(`format ${format}`, `format ${known.format}`);
  if (level > known.level) refuse(`feature level ${level}`, `level ${known.level}`);
}

function refuse(found: string, newest: string): never {
  const message = `the data directory has ${found}, this release reads up to ${newest}: start the release that wrote it, \
or a newer one`;
  throw new DataDirectoryError('FORMAT_UNKNOWN', message);
}

/** Runs the pending migrations that the stored feature level allows, and returns the resulting format. */
export async function migrate(
  engine: Engine,
  stored: MemberIdentity & StoreVersion,
  migrations: readonly Migration[],
): Promise<number> {
  let { format } = stored;
  for (const { to, level, run } of migrations) {
    if (to !== format + 1 || level > stored.level) continue;
    await run(engine);
    format = to;
    await engine.write([identityOp(stored, { format, level: stored.level })], { sync: true });
  }
  return format;
}
