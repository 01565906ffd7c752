/** An unsynchronized counter in a file, outside the cluster, that all worker processes read and write. */
import { readFileSync, writeFileSync } from 'node:fs';

/** A fixed width makes each write overwrite the previous value completely. */
const digits = 12;

export class OutsideRegister {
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
  static create(file: string): OutsideRegister {
    writeFileSync(file, '0'.repeat(digits));
    return new OutsideRegister(file);
  }
}
