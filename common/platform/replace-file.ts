import { open, rename } from 'node:fs/promises';

interface ReplaceOptions {
  /** Whether the content is synced before the rename. Default: true. */
  readonly sync?: boolean;
  /** The mode and group of the new file. Default: only the owner has access. */
  readonly access?: { readonly mode: number; readonly gid: number } | undefined;
}

/** Replaces a file atomically, by renaming `PATH.tmp`. It does not sync the directory. */
export async function replaceFile(
  path: string,
  text: string,
  { sync = true, access }: ReplaceOptions = {},
): Promise<void> {
  const file = await open(`${path}.tmp`, 'w', 0o600);
  try {
    await file.writeFile(text);
    if (access !== undefined) {
      // Only root can assign a group that this process is not in.
      await file.chown(-1, access.gid).catch(() => undefined);
      await file.chmod(access.mode);
    }
    if (sync) await file.sync();
  } finally {
    await file.close();
  }
  await rename(`${path}.tmp`, path);
}
