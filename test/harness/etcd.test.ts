/** Tests how a suite behaves when a program that it requires is not installed. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { requirePeer } from './etcd.js';

describe('requirePeer', () => {
  afterEach(() => vi.unstubAllEnvs());

  it('says no where the program is missing', () => {
    vi.stubEnv('PATH', '/nowhere');
    vi.stubEnv('QUORATE_CI', '');
    expect(requirePeer('etcd 3.4')).toBe(false);
    expect(requirePeer('etcd 3.4', 'etcdctl')).toBe(false);
  });

  it('fails in CI, naming what is missing', () => {
    vi.stubEnv('PATH', '/nowhere');
    vi.stubEnv('QUORATE_CI', '1');
    expect(() => requirePeer('etcd 3.4', 'etcdctl')).toThrow('missing in CI: etcd 3.4, etcdctl');
  });

  it('says yes where nothing is missing', () => {
    vi.stubEnv('QUORATE_CI', '1');
    expect(requirePeer()).toBe(true);
  });
});
