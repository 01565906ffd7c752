/** Verifies a backup while it streams: a bbolt database, followed by its SHA-256. */
import { createHash } from 'node:crypto';
import { BOLT_MAGIC, describeArchive, HASH_BYTES, HEAD_BYTES, isBareDatabase } from '../../common/backup-format.ts';
import { Failure } from '../core/failure.ts';

/** Offsets in bbolt's first page. */
const META = { magic: 16, pageBytes: 24, pages: 56, end: 64 } as const;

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
    const pages = Number(this.#head.readBigUInt64LE(META.pages));
    if (isBareDatabase(this.#bytes, { pages, pageBytes })) {
      const hint = '`quorate restore --skip-hash-check` restores it';
      throw new Failure('failed', "this is a database without a checksum, like etcd's member/snap/db", { hint });
    }
    throw new Failure('failed', 'the backup is corrupt or truncated: its SHA-256 checksum does not match');
  }

  #checkFormat(): void {
    const head = this.#head;
    if (head.length >= META.end && head.readUInt32LE(META.magic) === BOLT_MAGIC) return;
    const format = describeArchive(head);
    if (format !== undefined) throw new Failure('failed', `this file is ${format}: unpack the backup first`);
    throw new Failure('failed', 'this file is not a Quorate or etcd backup');
  }
}
