import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { replaceFile } from '../../../common/platform/replace-file.ts';

/** A file in the data directory. It is never written in another directory that has taken the path, such as a late mount. */
export class OwnFile {
  readonly path: string;
  readonly #directory: Promise<string | undefined>;

  constructor(path: string) {
    this.path = path;
    this.#directory = identify(dirname(path));
  }

  /** Replaces the file atomically. */
  async replace(text: string, options: { readonly sync: boolean }): Promise<void> {
    const [own, found] = await Promise.all([this.#directory, identify(dirname(this.path))]);
    if (own !== undefined && found !== undefined && own !== found)
      throw new Error(`${dirname(this.path)} was replaced`);
    await replaceFile(this.path, text, options);
  }
}

function identify(directory: string): Promise<string | undefined> {
  return stat(directory, { bigint: true }).then(
    ({ dev, ino }) => `${dev} ${ino}`,
    () => undefined,
  );
}
