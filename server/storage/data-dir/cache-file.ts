/** A small file that a member can do without. It is replaced atomically, but not synced. */
import { readFile } from 'node:fs/promises';
import type { Logger } from '../../lib/logger.ts';
import { OwnFile } from './own-file.ts';

export class CacheFile {
  readonly #file: OwnFile;
  #next: string | undefined;
  #saving = Promise.resolve();
  private readonly subject: string;
  private readonly logger: Logger;

  /** `subject` names the content in the warning about a failed write. */
  constructor(path: string, subject: string, logger: Logger) {
    this.subject = subject;
    this.logger = logger;
    this.#file = new OwnFile(path);
  }

  /** Returns an empty string if the file cannot be read. */
  read(): Promise<string> {
    return readFile(this.#file.path, 'utf8').catch(() => '');
  }

  /** Never rejects. At most one write runs and one waits, however often the content changes. */
  save(text: string): Promise<void> {
    if (this.#next === undefined) this.#saving = this.#saving.then(() => this.#write());
    this.#next = text;
    return this.#saving;
  }

  async #write(): Promise<void> {
    const text = this.#next ?? '';
    this.#next = undefined;
    await this.#file
      .replace(text, { sync: false })
      .catch((error: unknown) => this.logger.warn(`cannot save ${this.subject}`, { error }));
  }
}
