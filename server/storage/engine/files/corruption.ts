/** Constructors for the CORRUPTION errors about engine files. */
import { systemErrorCode } from '../../files.ts';
import { EngineError } from '../engine.ts';

/** Returns the error for a file that is corrupt at byte offset `at`. */
export function corruptFile(file: string, at: number): EngineError {
  return new EngineError('CORRUPTION', `${file} is damaged: it cannot be read from byte ${at} on`);
}

/** Converts EIO (an unreadable sector) to a corruption error. Returns other errors unchanged. */
export function readFailure(file: string, error: unknown): unknown {
  return systemErrorCode(error) === 'EIO'
    ? corruptionError(`${file} is damaged: the disk cannot read it (EIO)`)
    : error;
}

/** Returns the error for an open store that has lost its directory. */
export function lostFiles(folder: string): EngineError {
  return corruptionError(`the files in ${folder} were deleted, moved or replaced while in use`);
}

export function corruptionError(what: string): EngineError {
  return new EngineError('CORRUPTION', what);
}

/** Returns the error for a table block that has a valid checksum but cannot be parsed. */
export function malformedBlock(reason: string): EngineError {
  return corruptionError(`a table block is malformed: ${reason}`);
}
