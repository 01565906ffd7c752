/** Tests how a suite behaves when a program that it requires is not installed. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { requirePeer } from './etcd.ts';

describe('requirePeer (checks for programs that tests need)', () => {
  afterEach(() => vi.unstubAllEnvs());

  it('returns false if a program is missing', () => {
    vi.stubEnv('PATH', '/nowhere');
    vi.stubEnv('QUORATE_CI', '');
    expect(requirePeer('etcd 3.4')).toBe(false);
    expect(requirePeer('etcd 3.4', 'etcdctl')).toBe(false);
  });

  it('throws in CI, and lists the missing programs', () => {
    vi.stubEnv('PATH', '/nowhere');
    vi.stubEnv('QUORATE_CI', '1');
    expect(() => requirePeer('etcd 3.4', 'etcdctl')).toThrow('missing in CI: etcd 3.4, etcdctl');
  });

  it('returns true if no program is missing', () => {
    vi.stubEnv('QUORATE_CI', '1');
    expect(requirePeer()).toBe(true);
  });
});
