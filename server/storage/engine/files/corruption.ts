/** The words for a file that does not read back. */
import { codeOf } from '../../files.js';
import { EngineError } from '../engine.js';

/** `at`: the byte from which on it cannot be read. */
export function damagedFile(file: string, at: number): EngineError {
  return new EngineError('CORRUPTION', `${file} is damaged: it cannot be read from byte ${at} on`);
}

/** A disk that cannot read a place any more says so with EIO. Other errors stay as they are. */
export function readFailure(file: string, error: unknown): unknown {
  return codeOf(error) === 'EIO' ? damagedFiles(`${file} is damaged: the disk cannot read it (EIO)`) : error;
}

/** `what`: what is wrong with the files, as a whole sentence without its full stop. */
export function damagedFiles(what: string): EngineError {
  return new EngineError('CORRUPTION', what);
}

/** For a table block whose checksum is right, but whose content cannot be parsed. */
export function malformedBlock(reason: string): EngineError {
  return damagedFiles(`a table block is malformed: ${reason}`);
}
