import { type FileHandle, open, rename, rm, stat } from 'node:fs/promises';

interface ReplaceOptions {
  /** Whether the content is synced before the rename. Default: true. */
  readonly sync?: boolean;
  /** The mode and group of the new file. Default: only the owner has access. */
  readonly access?: { readonly mode: number; readonly gid: number } | undefined;
}

/** Replaces a file atomically, by renaming `PATH.part`. A failure leaves the file unchanged. It does not sync the directory. */
export function replaceFile(path: string, text: string, options?: ReplaceOptions): Promise<void> {
  return replaceFileWith(path, (file) => file.writeFile(text), options);
}

/** Like `replaceFile`, for content that `write` produces. Resolves with the result of `write`. */
export async function replaceFileWith<T>(
  path: string,
  write: (file: FileHandle) => Promise<T>,
  { sync = true, access }: ReplaceOptions = {},
): Promise<T> {
  const part = `${path}.part`;
  // A leftover file would keep its mode and owner, and a leftover link would redirect the write.
  await rm(part, { force: true });
  const file = await open(part, 'wx', 0o600);
  let result: T;
  try {
    result = await write(file);
    if (access !== undefined) {
      // Only root can assign a group that this process is not in.
      await file.chown(-1, access.gid).catch(() => undefined);
      await file.chmod(access.mode);
    }
    if (sync) await file.sync();
    // The rename would otherwise publish the incomplete file of a concurrent writer.
    if (!(await isAt(file, part))) throw new Error(`another process has deleted or replaced ${part}`);
  } catch (error) {
    if (await isAt(file, part)) await rm(part, { force: true });
    throw error;
  } finally {
    await file.close();
  }
  await rename(part, path).catch(async (error: unknown) => {
    await rm(part, { force: true });
    throw error;
  });
  return result;
}

function isAt(file: FileHandle, path: string): Promise<boolean> {
  return Promise.all([file.stat({ bigint: true }), stat(path, { bigint: true })]).then(
    ([opened, named]) => opened.ino === named.ino,
    () => false,
  );
}
