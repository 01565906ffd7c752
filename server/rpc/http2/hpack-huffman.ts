/** The HPACK Huffman code: RFC 7541, appendix B. The code is canonical, so the code lengths alone define it. */

/** The code length in bits of each byte value, and last of the end-of-string symbol. */
const CODE_LENGTHS: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
  28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6,
  5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23,
  22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22,
  23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26,
  20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27,
  27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27,
  27, 27, 27, 26, 30,
];
const LENGTH_MAX = 30;
const END_OF_TEXT = 256;

/** All codes of one length. They are consecutive numbers, starting at `first`. */
interface CodeRange {
  readonly first: number;
  readonly symbols: readonly number[];
}

const ranges = rangesOf(CODE_LENGTHS);

function rangesOf(lengths: readonly number[]): readonly CodeRange[] {
  const found: CodeRange[] = [];
  let first = 0;
  for (let length = 0; length <= LENGTH_MAX; length += 1) {
    const symbols = [...lengths.keys()].filter((symbol) => lengths[symbol] === length);
    found.push({ first, symbols });
    first = (first + symbols.length) * 2;
  }
  return found;
}

/** Decodes a Huffman-coded string to latin1. Returns undefined if the encoding is invalid. */
export function huffmanText(bytes: Buffer): string | undefined {
  let text = '';
  let code = 0;
  let length = 0;
  for (const byte of bytes) {
    for (let bit = 7; bit >= 0; bit -= 1) {
      code = code * 2 + ((byte >> bit) & 1);
      length += 1;
      const range = ranges[length];
      if (range === undefined) return undefined;
      const symbol = range.symbols[code - range.first];
      if (symbol === undefined) continue;
      if (symbol === END_OF_TEXT) return undefined;
      text += String.fromCharCode(symbol);
      code = 0;
      length = 0;
    }
  }
  // The padding must be a prefix of the end-of-string code, which is all ones.
  return length < 8 && code === 2 ** length - 1 ? text : undefined;
}
