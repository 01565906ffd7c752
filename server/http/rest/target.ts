/** Parses the path and query of a REST request, such as `/kv/some%2Fkey?ttl=30`. Keys are bytes, not text. */
import { ownCopy } from '../../../common/own-copy.ts';

/** The request is invalid, and was not executed. */
export class BadRequest extends Error {
  override readonly name = 'BadRequest';
}

export class Target {
  /** The key, prefix or lock name: the decoded path after its first segment. */
  readonly name: Buffer;
  /** The name as the client has sent it. */
  readonly encodedName: string;
  /** True if the query repeats a parameter with another value. The last value applies. */
  readonly hasConflictingValues: boolean;
  readonly #query: ReadonlyMap<string, Buffer>;

  /** `rest` is the path after its first segment. Throws BadRequest for an invalid percent-encoding. */
  constructor(rest: string, query: string) {
    this.name = decoded(rest);
    this.encodedName = rest;
    const given = query.split('&').filter((part) => part !== '');
    const pairs = given.map((part): [string, Buffer] => {
      const [name = '', ...value] = part.split('=');
      return [name, decoded(value.join('=').replaceAll('+', ' '))];
    });
    this.#query = new Map(pairs);
    this.hasConflictingValues = pairs.some(([name, value]) => this.#query.get(name)?.equals(value) === false);
  }

  /** Throws BadRequest for any query parameter that is not in `names`, so that a typo is not silently ignored. */
  allowOnly(...names: readonly string[]): void {
    const unknown = [...this.#query.keys()].find((name) => !names.includes(name));
    if (unknown === undefined) return;
    const known =
      names.length === 0 ? 'this request takes no parameters' : `the valid parameters are ${names.join(', ')}`;
    throw new BadRequest(`the parameter "${unknown}" is unknown: ${known}`);
  }

  has(name: string): boolean {
    return this.#query.has(name);
  }

  /** Returns a boolean parameter: true if it has no value, and false if it is absent. Throws BadRequest. */
  flag(name: string): boolean {
    const text = this.#query.get(name)?.toString() ?? 'false';
    if (/^(|true|1)$/i.test(text)) return true;
    if (/^(false|0)$/i.test(text)) return false;
    throw new BadRequest(`${name}: "${text}" must be true or false`);
  }

  bytes(name: string): Buffer | undefined {
    return this.#query.get(name);
  }

  /** Returns an integer parameter, or undefined if it is absent. Throws BadRequest if it is invalid or out of range. */
  integer(name: string, min: number, max: number): number | undefined {
    const text = this.#query.get(name)?.toString();
    if (text === undefined) return undefined;
    const value = /^-?\d{1,16}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    throw new BadRequest(`${name}: "${text}" is not an integer from ${min} to ${max}`);
  }

  /** Returns a parameter that must be one of `words`, or undefined if it is absent. Throws BadRequest. */
  word(name: string, words: readonly string[]): string | undefined {
    const text = this.#query.get(name)?.toString();
    if (text === undefined || words.includes(text)) return text;
    throw new BadRequest(`${name}: "${text}" must be ${words.join(' or ')}`);
  }

  /** Returns the name under which the SDK stores this mutex or election: the `namespace` parameter, then `KIND/NAME`. */
  storedName(kind: 'mutex' | 'election'): Buffer {
    return Buffer.concat([this.bytes('namespace') ?? Buffer.alloc(0), Buffer.from(`${kind}/`), this.name]);
  }

  /** Returns the `lease` parameter, which is hexadecimal as etcdctl prints it. Throws BadRequest. */
  lease(): bigint | undefined {
    const text = this.#query.get('lease')?.toString();
    if (text === undefined) return undefined;
    if (!/^[0-9a-f]{1,16}$/i.test(text)) throw new BadRequest(`lease: "${text}" is not a hexadecimal lease ID`);
    return BigInt.asIntN(64, BigInt(`0x${text}`));
  }
}

export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

/** Percent-decodes part of a URL to bytes. Node.js gives each byte of the request line as one Latin-1 character. */
function decoded(text: string): Buffer {
  const broken = /%(?![0-9a-f]{2}).{0,2}/is.exec(text)?.[0];
  if (broken !== undefined) throw new BadRequest(`"${broken}" is not a valid percent-encoding: write %25 for %`);
  const bytes = text.replace(/%(..)/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return ownCopy(Buffer.from(bytes, 'latin1'));
}
