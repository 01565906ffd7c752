/** The header fields that both ends know by number: RFC 7541, appendix A, and those that a connection has added. */
import { isValidField } from './header-rules.js';

export interface HeaderField {
  readonly name: string;
  readonly value: string;
  /** Found out once: most headers of a connection come again with each request. */
  readonly isMalformed: boolean;
}

/** Number 1 comes first. */
const KNOWN: readonly HeaderField[] = [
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

/** What a field takes besides its text, as the standard counts. */
const FIELD_OVERHEAD = 32;

export function fieldBytes({ name, value }: HeaderField): number {
  return name.length + value.length + FIELD_OVERHEAD;
}

export class HeaderTable {
  /** The oldest first. */
  readonly #added: HeaderField[] = [];
  #bytes = 0;
  #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The latest that was added has the lowest number behind the known ones. */
  at(number: number): HeaderField | undefined {
    return KNOWN[number - 1] ?? this.#added[this.#added.length - (number - KNOWN.length)];
  }

  /** The oldest fields make room. */
  add(field: HeaderField): void {
    this.#added.push(field);
    this.#bytes += fieldBytes(field);
    this.#makeRoom();
  }

  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    this.#makeRoom();
  }

  #makeRoom(): void {
    while (this.#bytes > this.#bytesMax) {
      const oldest = this.#added.shift();
      if (oldest === undefined) return;
      this.#bytes -= fieldBytes(oldest);
    }
  }
}
