import { describe, expect, it } from 'vitest';
import { addressOf, parseEndpoints } from '../../common/endpoints.ts';
import { invalidArgument } from '../../client/core/quorate-error.ts';

describe('endpoint parsing', () => {
  it.each([
    ['a:2379', ['a:2379'], undefined],
    ['a:2379, b:22379', ['a:2379', 'b:22379'], undefined],
    ['a', ['a:2379'], undefined],
    ['http://a:1/,http://B:2', ['a:1', 'b:2'], false],
    ['https://a:1,b:2', ['a:1', 'b:2'], true],
    ['HTTPS://a:1', ['a:1'], true],
    ['Http://a:1', ['a:1'], false],
    ['[::1]:2379', ['[::1]:2379'], undefined],
    ['a:1,a:1,', ['a:1'], undefined],
    ['unix:///run/A.sock,unix:/run/A.sock', ['unix:///run/A.sock'], undefined],
    ['unixs://localhost:2379,unix:a/b', ['unix://localhost:2379', 'unix://a/b'], true],
    ['unix:2379', ['unix:2379'], undefined],
  ])('extracts the normalized addresses and the TLS mode from %s', (text, addresses, isSecure) => {
    expect(parseEndpoints(text, invalidArgument)).toEqual({ addresses, isSecure });
  });

  it('accepts an array', () => {
    expect(parseEndpoints(['a:1', 'b:2'], invalidArgument).addresses).toEqual(['a:1', 'b:2']);
  });

  it.each([
    '',
    ',',
    'a:0',
    'a:70000',
    'a:b',
    'unix://',
    'unix://@a',
    `unix://${'é'.repeat(54)}`,
    'ftp://a:1',
    'http://a:1/path',
    '::1:2379',
    'a b:1',
    'http://a,https://b',
  ])('rejects the malformed endpoint list %j', (text) => {
    expect(() => parseEndpoints(text, invalidArgument)).toThrow('INVALID_ARGUMENT');
  });

  it('ignores an advertised URL that is a Unix socket', () => {
    expect(addressOf('unix:///tmp/x')).toBeUndefined();
    expect(addressOf('http://10.0.0.1:2379')).toBe('10.0.0.1:2379');
  });
});
