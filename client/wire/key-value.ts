import type { LeaseId, Revision } from '../core/ids.ts';
import { printAsJson, printedBytes } from '../lib/printing.ts';

/** Keeps a leading byte order mark, so that text that is read and written back stays unchanged. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
/** Strips a leading byte order mark, which `JSON.parse` would reject. */
const jsonDecoder = new TextDecoder();

/** A key with its value and metadata at some revision. The byte arrays are copies that the caller may keep. */
export class KeyValue {
  /** The key as bytes, without the client's namespace prefix. */
  readonly keyBytes: Uint8Array;
  /** The value as bytes. Empty if the read used `keysOnly`. */
  readonly value: Uint8Array;
  /** The revision at which the key was created, or last re-created after a deletion. */
  readonly createRevision: Revision;
  /** The revision at which the key was last modified. */
  readonly modRevision: Revision;
  /** The number of puts since the key was created, starting at 1. Deleting the key resets it. */
  readonly version: number;
  /** The lease that the key is attached to, if any. The key is deleted when the lease ends. */
  readonly lease: LeaseId | undefined;

  constructor(
    keyBytes: Uint8Array,
    value: Uint8Array,
    createRevision: Revision,
    modRevision: Revision,
    version: number,
    lease: LeaseId | undefined,
  ) {
    this.keyBytes = keyBytes;
    this.value = value;
    this.createRevision = createRevision;
    this.modRevision = modRevision;
    this.version = version;
    this.lease = lease;
  }

  /** The key decoded as UTF-8. Invalid bytes become U+FFFD, so use `keyBytes` for binary keys. */
  get key(): string {
    return decoder.decode(this.keyBytes);
  }

  /** Returns the value decoded as UTF-8. Invalid bytes become U+FFFD. */
  text(): string {
    return decoder.decode(this.value);
  }

  /**
   * Parses the value as JSON.
   * @throws SyntaxError if the value is not valid JSON.
   */
  json(): unknown {
    return JSON.parse(jsonDecoder.decode(this.value));
  }

  /** Returns a plain object for `JSON.stringify`. A key or value that is not valid UTF-8 appears as `{ base64 }`. */
  toJSON(): object {
    const { keyBytes, value, createRevision, modRevision, version, lease } = this;
    return {
      key: printedBytes(keyBytes),
      value: printedBytes(value),
      createRevision,
      modRevision,
      version,
      lease,
    };
  }

  static {
    printAsJson(KeyValue);
  }
}
