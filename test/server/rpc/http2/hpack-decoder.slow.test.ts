/** Decodes the examples of RFC 7541, appendix C, and rejects invalid header blocks. */
import { describe, expect, it } from 'vitest';
import { HeaderDecoder } from '../../../../server/rpc/http2/hpack-decoder.ts';
import { encodeHeaders } from '../../../../server/rpc/http2/hpack-encoder.ts';

const date = (second: number): string => `Mon, 21 Oct 2013 20:13:${second} GMT`;
const first = { ':method': 'GET', ':scheme': 'http', ':path': '/', ':authority': 'www.example.com' };
const requests = [
  first,
  { ...first, 'cache-control': 'no-cache' },
  { ...first, ':scheme': 'https', ':path': '/index.html', 'custom-key': 'custom-value' },
];
const found = { 'cache-control': 'private', date: date(21), location: 'https://www.example.com' };
const responses = [
  { ':status': '302', ...found },
  { ':status': '307', ...found },
  {
    ...found,
    ':status': '200',
    date: date(22),
    'content-encoding': 'gzip',
    'set-cookie': 'foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1',
  },
];
/** A table size update to 256 bytes, which the RFC's response examples assume. */
const SMALL_TABLE = '3fe101';

describe('the HPACK decoder', () => {
  it.each<[section: string, headers: readonly object[], blocks: readonly string[]]>([
    ['C.2.1', [{ 'custom-key': 'custom-header' }], ['400a637573746f6d2d6b65790d637573746f6d2d686561646572']],
    ['C.2.2', [{ ':path': '/sample/path' }], ['040c2f73616d706c652f70617468']],
    ['C.2.3', [{ password: 'secret' }], ['100870617373776f726406736563726574']],
    ['C.2.4', [{ ':method': 'GET' }], ['82']],
    [
      'C.3',
      requests,
      [
        '828684410f7777772e6578616d706c652e636f6d',
        '828684be58086e6f2d6361636865',
        '828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565',
      ],
    ],
    [
      'C.4',
      requests,
      [
        '828684418cf1e3c2e5f23a6ba0ab90f4ff',
        '828684be5886a8eb10649cbf',
        '828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf',
      ],
    ],
    [
      'C.5',
      responses,
      [
        `${SMALL_TABLE}4803333032580770726976617465611d4d6f6e2c203231204f637420323031332032303a31333a323120474d546e1768747470733a2f2f7777772e6578616d706c652e636f6d`,
        '4803333037c1c0bf',
        '88c1611d4d6f6e2c203231204f637420323031332032303a31333a323220474d54c05a04677a69707738666f6f3d4153444a4b48514b425a584f5157454f50495541585157454f49553b206d61782d6167653d333630303b2076657273696f6e3d31',
      ],
    ],
    [
      'C.6',
      responses,
      [
        `${SMALL_TABLE}488264025885aec3771a4b6196d07abe941054d444a8200595040b8166e082a62d1bff6e919d29ad171863c78f0b97c8e9ae82ae43d3`,
        '4883640effc1c0bf',
        '88c16196d07abe941054d444a8200595040b8166e084a62d1bffc05a839bd9ab77ad94e7821dd7f2e6c7b335dfdfcd5b3960d5af27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007',
      ],
    ],
  ])('decodes the example of RFC 7541, %s', (_, headers, blocks) => {
    const decoder = new HeaderDecoder();
    expect(blocks.map((block) => ({ ...(decoder.decode(Buffer.from(block, 'hex')) as object) }))).toEqual(headers);
  });

  it.each([
    ['C.1.1', 10, '2a'],
    ['C.1.2', 1_337, '3f9a0a'],
  ])('decodes the integer of RFC 7541, %s, as a table size of %i', (_, size, update) => {
    // An entry takes 32 bytes besides its name and value, and the table keeps it only if it fits.
    const keeps = (valueLength: number): boolean => {
      const decoder = new HeaderDecoder();
      const literal = encodeHeaders({ a: 'b'.repeat(valueLength) }).subarray(1);
      decoder.decode(Buffer.concat([Buffer.from(`${update}40`, 'hex'), literal]));
      try {
        return decoder.decode(Buffer.from('be', 'hex')) !== undefined;
      } catch {
        return false;
      }
    };
    expect([keeps(Math.max(0, size - 33)), keeps(Math.max(0, size - 32))]).toEqual([size >= 33, false]);
  });

  it('decodes a string length that takes three bytes', () => {
    const block = Buffer.concat([Buffer.from('0001617fba09', 'hex'), Buffer.alloc(1_337, 'b')]);
    expect({ ...(new HeaderDecoder().decode(block) as object) }).toEqual({ a: 'b'.repeat(1_337) });
  });
});

describe('HPACK decoding errors (RFC 7541)', () => {
  it.each([
    ['2.3.3: an index beyond both tables', 'be'],
    ['2.3.3: a name index beyond both tables', '7e0161'],
    ['4.2: a table size update after a field', '8220'],
    ['4.3: an entry that a table size update evicted', '4001610162 20be'],
    ['4.4: an entry that a newer entry evicted', '3f0940016101624001630164bf'],
    ['4.4: an entry that is larger than the table', '3f014001610162be'],
    ['5.1: an integer beyond the limit', 'ffffffffff7f'],
    ['5.1: a truncated integer', 'ff'],
    ['5.2: a truncated string', '400a6375'],
    ['5.2: Huffman padding that is not a prefix of EOS', '00810081f8'],
    ['5.2: Huffman padding of more than 7 bits', '000161821fff'],
    ['5.2: a Huffman string that contains EOS', '00016184ffffffff'],
    ['6.1: index 0', '80'],
    ['6.2: a name without a value', '4001'],
    ['6.2.2: a reference to a field that was sent without indexing', '0001610162be'],
    ['6.2.3: a reference to a never-indexed field', '1001610162be'],
    ['6.3: a table size above the limit', '3fe21f'],
  ])('rejects %s', (_, block) => {
    const decoder = new HeaderDecoder();
    const decodeAll = (): unknown => block.split(' ').map((hex) => decoder.decode(Buffer.from(hex, 'hex')));
    expect(decodeAll).toThrow('cannot be decompressed');
  });
});

it.each([
  ['2.3.2: duplicate table entries', '40016101624001610162bebf', { a: 'b, b, b, b' }],
  ['3.2: fields keep their order', '00016101310001610132', { a: '1, 2' }],
  ['4.2: two table size updates at the start of a block', '203fe11f82', { ':method': 'GET' }],
  ['4.4: a new entry names the entry that it evicts', '3f0940016101627e0163be', { a: 'b, c, c' }],
])('the HPACK decoder decodes an edge case that RFC 7541 permits, section %s', (_, block, headers) => {
  expect(new HeaderDecoder().decode(Buffer.from(block, 'hex'))).toEqual(headers);
});

it('a rejected header block still updates the HPACK dynamic table', () => {
  const decoder = new HeaderDecoder();
  const bad = Buffer.concat([Buffer.of(0x40, 1), Buffer.from('A'), Buffer.of(1), Buffer.from('b')]);
  const good = Buffer.concat([Buffer.of(0x40, 1), Buffer.from('c'), Buffer.of(1), Buffer.from('d')]);
  expect(decoder.decode(Buffer.concat([bad, good]))).toBe(1);
  expect({ ...(decoder.decode(Buffer.of(0x80 + 62)) as object) }).toEqual({ c: 'd' });
});
