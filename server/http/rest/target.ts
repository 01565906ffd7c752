/** What a request names: `/kv/some%2Fkey?ttl=30`. Keys are bytes, so nothing here is taken for text that need not be. */

/** The request makes no sense; nothing was done. */
export class BadRequest extends Error {
  override readonly name = 'BadRequest';
}

export class Target {
  /** What stands behind the first part of the path. */
  readonly name: Buffer;
  readonly #query: ReadonlyMap<string, Buffer>;

  /** `rest`: of the path, without its first part. Throws BadRequest. */
  constructor(rest: string, query: string) {
    this.name = decoded(rest);
    const given = query.split('&').filter((part) => part !== '');
    this.#query = new Map(
      given.map((part) => {
        const [name = '', ...value] = part.split('=');
        return [name, decoded(value.join('=').replaceAll('+', ' '))];
      }),
    );
  }

  /** Throws BadRequest for a parameter that is none of `names`: one with a typo must not be passed over. */
  takesOnly(...names: readonly string[]): void {
    const unknown = [...this.#query.keys()].find((name) => !names.includes(name));
    if (unknown === undefined) return;
    const known = names.length === 0 ? 'there are none here' : `there are ${names.join(', ')}`;
    throw new BadRequest(`the parameter "${unknown}" is unknown: ${known}`);
  }

  has(name: string): boolean {
    return this.#query.has(name);
  }

  bytes(name: string): Buffer | undefined {
    return this.#query.get(name);
  }

  /** Undefined when it is not given. Throws BadRequest. */
  integer(name: string, min: number, max: number): number | undefined {
    const text = this.#query.get(name)?.toString();
    if (text === undefined) return undefined;
    const value = /^\d{1,16}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    throw new BadRequest(`${name}: "${text}" is no integer from ${min} to ${max}`);
  }

  /** One of `words`. Throws BadRequest. */
  word(name: string, words: readonly string[]): string | undefined {
    const text = this.#query.get(name)?.toString();
    if (text === undefined || words.includes(text)) return text;
    throw new BadRequest(`${name}: "${text}" must be ${words.join(' or ')}`);
  }

  /** In hexadecimal, as etcdctl writes them. */
  lease(): bigint | undefined {
    const text = this.#query.get('lease')?.toString();
    if (text === undefined) return undefined;
    if (!/^[0-9a-f]{1,16}$/i.test(text)) throw new BadRequest(`lease: "${text}" is no id in hexadecimal`);
    return BigInt.asIntN(64, BigInt(`0x${text}`));
  }
}

export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

/** Node.js gives a character for each byte of a request. */
function decoded(text: string): Buffer {
  const broken = /%(?![0-9a-f]{2}).{0,2}/is.exec(text)?.[0];
  if (broken !== undefined) throw new BadRequest(`"${broken}" is no percent-encoding: write %25 for %`);
  const bytes = text.replace(/%(..)/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return Buffer.from(bytes, 'latin1');
}
