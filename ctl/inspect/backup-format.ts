/** Verifies a backup while it streams: a bbolt database, followed by its SHA-256. */
import { createHash } from 'node:crypto';
import { Failure } from '../core/failure.js';

const HASH_BYTES = 32;
/** How many leading bytes identify a file's format: enough for bbolt's meta page and all archive magic bytes. */
const HEAD_BYTES = 512;
/** Offsets in bbolt's first page. */
const META = { magic: 16, pageBytes: 24, pages: 56, end: 64 } as const;
const MAGIC = 0xed_0c_da_ed;
/** Offset, magic bytes and description of archive formats, for error messages. `quorate restore` has the same list. */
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

export interface BackupInfo {
  /** The uncompressed size. */
  readonly bytes: number;
  readonly sha256: string;
}

export class BackupVerifier {
  readonly #hash = createHash('sha256');
  #head: Buffer = Buffer.alloc(0);
  /** The last bytes, which are not hashed yet because they may be the checksum. */
  #tail: Buffer = Buffer.alloc(0);
  #bytes = 0;

  /** Hashes the next chunk of a backup. Throws Failure if the first bytes show that it is not a bbolt database. */
  add(chunk: Uint8Array): void {
    if (this.#bytes < HEAD_BYTES) {
      this.#head = Buffer.concat([this.#head, chunk.subarray(0, HEAD_BYTES - this.#bytes)]);
      if (this.#head.length === HEAD_BYTES) this.#checkFormat();
    }
    this.#bytes += chunk.length;
    const pending = Buffer.concat([this.#tail, chunk]);
    this.#hash.update(pending.subarray(0, -HASH_BYTES));
    this.#tail = pending.subarray(-HASH_BYTES);
  }

  /** Throws Failure unless the backup is complete and intact. */
  finish(): BackupInfo {
    this.#checkFormat();
    const sha256 = this.#hash.digest('hex');
    if (sha256 === this.#tail.toString('hex')) return { bytes: this.#bytes, sha256 };
    const pageBytes = this.#head.readUInt32LE(META.pageBytes);
    const databaseBytes = pageBytes * Number(this.#head.readBigUInt64LE(META.pages));
    if (this.#bytes >= databaseBytes && this.#bytes % pageBytes === 0) {
      const hint = '`quorate restore --skip-hash-check` restores it';
      throw new Failure('failed', "this is a database without a checksum, like etcd's member/snap/db", { hint });
    }
    throw new Failure('failed', 'the backup is corrupt or truncated: its SHA-256 checksum does not match');
  }

  #checkFormat(): void {
    const head = this.#head;
    if (head.length >= META.end && head.readUInt32LE(META.magic) === MAGIC) return;
    const format = FORMATS.find(([at, signature]) => head.toString('hex', at).startsWith(signature));
    if (format !== undefined) throw new Failure('failed', `this file is ${format[2]}: unpack the backup first`);
    throw new Failure('failed', 'this file is not a Quorate or etcd backup');
  }
}
