import { dirname } from 'node:path';
import { replaceFile } from '../../../common/platform/replace-file.ts';
import { inodeOf } from '../files.ts';

/** A file in the data directory. It is never written in another directory that has taken the path, such as a late mount. */
export class OwnFile {
  readonly path: string;
  readonly #directory: Promise<string | undefined>;

  constructor(path: string) {
    this.path = path;
    this.#directory = inodeOf(dirname(path)).catch(() => undefined);
  }

  /** Replaces the file atomically. */
  async replace(text: string, options: { readonly sync: boolean }): Promise<void> {
    const [own, found] = await Promise.all([this.#directory, inodeOf(dirname(this.path))]);
    if (own !== undefined && found !== undefined && own !== found)
      throw new Error(`${dirname(this.path)} was replaced`);
    await replaceFile(this.path, text, options);
  }
}
