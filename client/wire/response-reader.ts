/** Decodes the protobuf messages that many responses contain: ResponseHeader and KeyValue. */
import { leaseIdFrom, type Revision } from '../core/ids.ts';
import { ByteReader } from './byte-reader.ts';
import { KeyValue } from './key-value.ts';

const EMPTY: Uint8Array = new Uint8Array(0);

export class ResponseReader extends ByteReader {
  /** The revision in the last response header that was read, or 0 if none was read. */
  revision = 0 as Revision;
  /** The length in bytes of the client's namespace prefix, which is stripped from each key. */
  readonly namespaceLength: number;

  constructor(bytes: Uint8Array, namespaceLength = 0) {
    super(bytes);
    this.namespaceLength = namespaceLength;
  }

  /** Reads a ResponseHeader and keeps only its revision. */
  header(): void {
    const outer = this.enter();
    while (!this.isAtEnd) {
      const tag = this.tag();
      if (tag === 24) this.revision = this.number() as Revision;
      else this.skip(tag);
    }
    this.leave(outer);
  }

  keyValue(): KeyValue {
    const outer = this.enter();
    let key = EMPTY;
    let value = EMPTY;
    let createRevision = 0;
    let modRevision = 0;
    let version = 0;
    let lease = 0n;
    while (!this.isAtEnd) {
      const tag = this.tag();
      switch (tag) {
        case 10:
          key = this.bytes();
          break;
        case 16:
          createRevision = this.number();
          break;
        case 24:
          modRevision = this.number();
          break;
        case 32:
          version = this.number();
          break;
        case 42:
          value = this.bytes();
          break;
        case 48:
          lease = this.bigint();
          break;
        default:
          this.skip(tag);
      }
    }
    this.leave(outer);
    return new KeyValue(
      this.namespaceLength === 0 ? key : key.subarray(this.namespaceLength),
      value,
      createRevision as Revision,
      modRevision as Revision,
      version,
      lease === 0n ? undefined : leaseIdFrom(lease),
    );
  }
}
