/** Recognizes a backup: a bbolt database followed by its SHA-256, optionally compressed with gzip. */

export const HASH_BYTES = 32;
/** The number of leading bytes that identify a file's format: bbolt's meta page, or the signature of an archive. */
export const HEAD_BYTES = 512;
export const BOLT_MAGIC = 0xed_0c_da_ed;

/** Offset, signature and description of common archive formats. */
const FORMATS = [
  [0, '504b0304', 'a zip archive'],
  [257, '7573746172', 'a tar archive'],
  [0, '377abcaf271c', 'a 7z archive'],
  [0, '1f8b', 'compressed with gzip twice'],
  [0, '28b52ffd', 'compressed with zstd'],
  [0, 'fd377a585a00', 'compressed with xz'],
  [0, '425a68', 'compressed with bzip2'],
  [0, '04224d18', 'compressed with lz4'],
] as const;

/** Describes an archive for an error message, such as "a zip archive". Returns undefined for any other file. */
export function describeArchive(head: Buffer): string | undefined {
  return FORMATS.find(([at, signature]) => head.toString('hex', at).startsWith(signature))?.[2];
}

/** Checks only the first byte, because the first chunk of a pipe may have no more. A bbolt file starts with 0. */
export function isGzip(head: Uint8Array): boolean {
  return head[0] === 0x1f;
}

/** Returns whether a file of `fileBytes` is a complete database without a checksum, like etcd's member/snap/db. */
export function isBareDatabase(
  fileBytes: number,
  meta: { readonly pages: number; readonly pageBytes: number },
): boolean {
  return fileBytes >= meta.pages * meta.pageBytes && fileBytes % meta.pageBytes === 0;
}
