/** An unprotected counter in a file. Writes are synchronous, so a worker can check its lease right before each one. */
import { readFileSync, writeFileSync } from 'node:fs';

/** A fixed width makes each write overwrite the previous value completely. */
const digits = 12;

export class FileCounter {
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
  }

  read(): number {
    return Number(readFileSync(this.#file, 'latin1'));
  }

  write(value: number): void {
    // Overwrite without truncating, so that a concurrent reader never sees an empty file.
    writeFileSync(this.#file, String(value).padStart(digits, '0'), { flag: 'r+' });
  }

  /** Creates the file with the value 0. */
  static create(file: string): FileCounter {
    writeFileSync(file, '0'.repeat(digits));
    return new FileCounter(file);
  }
}
