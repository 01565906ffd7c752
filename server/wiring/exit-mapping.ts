/** Which exit code an error of the disk ends in, and what the operator can do about it. */
import { type ExitReason, FatalError } from '../host/exit-codes.js';
import { HeapError } from '../lib/heap-room.js';
import { NewerReleaseError } from '../lib/newer-release-error.js';
import type { Fatal } from '../node/fatal.js';
import { ListenError } from '../rpc/listener/listeners.js';
import { EngineError } from '../storage/engine/engine.js';
import { codeOf } from '../storage/files.js';
import { CertificateError } from '../tls/credentials.js';
import { DAMAGE_ADVICE, DataDirectoryError, isDamage } from '../storage/storage-errors.js';

/** Of a start. Errors without a number of their own stay as they are. */
export function startFailure(error: unknown): unknown {
  const fatal = (reason: ExitReason): FatalError =>
    new FatalError(reason, error instanceof Error ? error.message : String(error), { cause: error });
  if (isDamage(error)) return new FatalError('badDataDir', `${error.message}. ${DAMAGE_ADVICE}`, { cause: error });
  if (error instanceof DataDirectoryError) return fatal('badDataDir');
  if (error instanceof ListenError) return fatal('cannotListen');
  if (error instanceof NewerReleaseError) return fatal('newerRelease');
  if (error instanceof HeapError) return fatal('memoryTooSmall');
  if (error instanceof CertificateError) return fatal('badConfig');
  if (isForbidden(error)) return new FatalError('badDataDir', `${error.message}. ${ownerAdvice()}`, { cause: error });
  if (!(error instanceof EngineError)) return error;
  switch (error.code) {
    case 'LOCKED':
      return new FatalError('dataDirLocked', `the data directory is in use by another process (${error.message})`, {
        cause: error,
      });
    case 'UNSUPPORTED':
      return fatal('storageUnavailable');
    case 'CORRUPTION':
    case 'CLOSED':
    case 'NO_SPACE':
    case 'IO':
    case 'INVALID_ARGUMENT':
      return fatal('storageWriteFailed');
  }
}

/** A file of the data. Ports and certificates have errors of their own. */
function isForbidden(error: unknown): error is Error {
  if (error instanceof EngineError) return isForbidden(error.cause) || /Permission denied/.test(error.message);
  const code = codeOf(error);
  return (code === 'EACCES' || code === 'EPERM') && error instanceof Error && 'path' in error;
}

/** Whoever has restored a backup or started a member as root has made files that no other user may read. */
function ownerAdvice(): string {
  const user = process.getuid?.();
  const who = user === undefined ? 'the user who runs this' : `user ${user}, who runs this`;
  return `The data directory and all that is in it must belong to ${who}: see chown -R`;
}

const reasons: Readonly<Record<Fatal['cause'], ExitReason>> = {
  storage: 'storageWriteFailed',
  invariant: 'invariantBroken',
  newerRelease: 'newerRelease',
  stateDiffers: 'stateDiffers',
  memory: 'memoryTooSmall',
};

/** Of a member that served. */
export function reasonOf({ cause, error }: Fatal): ExitReason {
  return cause === 'storage' && isDamage(error) ? 'badDataDir' : reasons[cause];
}
