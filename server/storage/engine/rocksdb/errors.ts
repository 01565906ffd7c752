/** Classifies the errors of RocksDB's binding, most of which have only RocksDB's message text. */
import type { EngineErrorCode } from '../engine.ts';

/**
 * Matches the RocksDB read errors that indicate damaged files. Other errors are not treated as damage, because the code
 * CORRUPTION can make a member replace its data.
 */
const DAMAGE_IN_READ = /Input\/output error|No such file|NotFound|Invalid argument|Not implemented|[Nn]ot supported/;

export function errorCodeOf(message: string, isRead: boolean): EngineErrorCode {
  if (/No space left on device|Disk quota exceeded/.test(message)) return 'NO_SPACE';
  if (/Corruption:/.test(message) || (isRead && DAMAGE_IN_READ.test(message))) return 'CORRUPTION';
  return /[Ww]hile lock file|lock hold by/.test(message) ? 'LOCKED' : 'IO';
}
