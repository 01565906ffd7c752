/** The HPACK indexing tables: the static table (RFC 7541, appendix A) and a connection's dynamic table. */
import { isValidField } from './header-rules.ts';

export interface HeaderField {
  readonly name: string;
  readonly value: string;
  /** True if the field breaks HTTP/2's rules. Cached, because most fields recur in every request of a connection. */
  readonly isMalformed: boolean;
}

/** The static table. HPACK index 1 is element 0. */
const STATIC_TABLE: readonly HeaderField[] = [
  ...fields(':authority', ''),
  ...fields(':method', 'GET', 'POST'),
  ...fields(':path', '/', '/index.html'),
  ...fields(':scheme', 'http', 'https'),
  ...fields(':status', '200', '204', '206', '304', '400', '404', '500'),
  ...fields('accept-charset', ''),
  ...fields('accept-encoding', 'gzip, deflate'),
  ...[
    ...['accept-language', 'accept-ranges', 'accept', 'access-control-allow-origin', 'age', 'allow', 'authorization'],
    ...['cache-control', 'content-disposition', 'content-encoding', 'content-language', 'content-length'],
    ...['content-location', 'content-range', 'content-type', 'cookie', 'date', 'etag', 'expect', 'expires', 'from'],
    ...['host', 'if-match', 'if-modified-since', 'if-none-match', 'if-range', 'if-unmodified-since', 'last-modified'],
    ...['link', 'location', 'max-forwards', 'proxy-authenticate', 'proxy-authorization', 'range', 'referer', 'refresh'],
    ...['retry-after', 'server', 'set-cookie', 'strict-transport-security', 'transfer-encoding', 'user-agent', 'vary'],
    ...['via', 'www-authenticate'],
  ].flatMap((name) => fields(name, '')),
];

function fields(name: string, ...values: readonly string[]): readonly HeaderField[] {
  return values.map((value) => ({ name, value, isMalformed: !isValidField(name, value) }));
}

/** The bytes that RFC 7541 adds to the size of each field. */
const FIELD_OVERHEAD = 32;

export function fieldBytes({ name, value }: HeaderField): number {
  return name.length + value.length + FIELD_OVERHEAD;
}

export class HeaderTable {
  /** The dynamic table, oldest field first. */
  readonly #dynamic: HeaderField[] = [];
  #bytes = 0;
  #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Returns the field at an HPACK index. The dynamic table follows the static table, newest field first. */
  at(number: number): HeaderField | undefined {
    return STATIC_TABLE[number - 1] ?? this.#dynamic[this.#dynamic.length - (number - STATIC_TABLE.length)];
  }

  /** Adds a field to the dynamic table, and evicts the oldest fields if it is over its size limit. */
  add(field: HeaderField): void {
    this.#dynamic.push(field);
    this.#bytes += fieldBytes(field);
    this.#evict();
  }

  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    this.#evict();
  }

  #evict(): void {
    while (this.#bytes > this.#bytesMax) {
      this.#bytes -= fieldBytes(this.#dynamic.shift() as HeaderField);
    }
  }
}
