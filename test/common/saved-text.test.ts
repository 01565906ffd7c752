import { expect, it } from 'vitest';
import { decodeSavedSecret, decodeSavedText } from '../../common/saved-text.ts';

const encodings: Record<string, (text: string) => Buffer> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a byte order mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE': (text) => Buffer.from(text, 'utf16le'),
  'UTF-16LE with a byte order mark': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE': (text) => Buffer.from(text, 'utf16le').swap16(),
  'UTF-16BE with a byte order mark': (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
};

it.each(Object.entries(encodings))(
  'the contents of config and password files are decoded correctly from the encoding %s',
  (_name, encode) => {
    expect(decodeSavedText(encode('größe: 1\r\n'))).toBe('größe: 1\r\n');
    for (const ending of ['', '\n', '\r\n', '\n\n', '\r\n\r\n']) {
      expect(decodeSavedSecret(encode(` pä ss ${ending}`))).toBe(' pä ss ');
    }
    expect(decodeSavedSecret(encode(''))).toBe('');
  },
);

it('a text file that is neither UTF-8 nor UTF-16 is rejected, unless the caller allows replacement characters', () => {
  const latin1 = Buffer.from('größe', 'latin1');
  expect(() => decodeSavedText(latin1)).toThrow('is neither UTF-8 nor UTF-16');
  expect(decodeSavedText(latin1, 'replace')).toBe('gr\ufffd\ufffde');
});
