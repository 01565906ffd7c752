/** The configuration that `--peer-service` derives from the name of a StatefulSet pod. */
import { describe, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';

const pod = (name: string, more: object = {}) =>
  createConfig({
    name,
    'data-dir': ':memory:',
    'peer-service': 'quorate-headless',
    'listen-client-urls': 'http://0.0.0.0:2379',
    'listen-peer-urls': 'http://0.0.0.0:2380',
    ...more,
  });

describe('a StatefulSet pod that finds its peers through a headless Service (--peer-service)', () => {
  it('bootstraps with the first three pods, and advertises its own DNS name', () => {
    const { initialCluster, initialClusterState, initialAdvertisePeerUrls, advertiseClientUrls } = pod('q-1');
    expect(initialCluster.map(({ name, peerUrls }) => `${name}=${peerUrls.join()}`).sort()).toEqual([
      'q-0=http://q-0.quorate-headless:2380',
      'q-1=http://q-1.quorate-headless:2380',
      'q-2=http://q-2.quorate-headless:2380',
    ]);
    expect(initialClusterState).toBe('new');
    expect(initialAdvertisePeerUrls.map(({ url }) => url)).toEqual(['http://q-1.quorate-headless:2380']);
    expect(advertiseClientUrls.map(({ url }) => url)).toEqual(['http://q-1.quorate-headless:2379']);
  });

  it('advertises https peer URLs if it listens for peers with TLS', () => {
    const secure = pod('q-1', { 'listen-peer-urls': 'https://0.0.0.0:2380', 'peer-auto-tls': true, 'data-dir': 'd' });
    const urls = [...secure.initialAdvertisePeerUrls, ...secure.advertiseClientUrls].map(({ url }) => url);
    expect(urls).toEqual(['https://q-1.quorate-headless:2380', 'http://q-1.quorate-headless:2379']);
    expect(secure.initialCluster.flatMap(({ peerUrls }) => peerUrls)).toContain('https://q-2.quorate-headless:2380');
  });

  it('uses --advertise-client-urls instead of the derived client URL', () => {
    const urls = { 'advertise-client-urls': 'https://q-1.example.com:443' };
    expect(pod('q-1', urls).advertiseClientUrls.map(({ url }) => url)).toEqual(['https://q-1.example.com:443']);
  });

  it('appends --advertise-client-domain to the host of its client URL, but not of its peer URLs', () => {
    const config = pod('q-1', { 'advertise-client-domain': 'shop.svc.cluster.local' });
    expect(config.advertiseClientUrls).toMatchObject([
      { url: 'http://q-1.quorate-headless.shop.svc.cluster.local:2379' },
    ]);
    expect(config.initialCluster).toEqual(pod('q-1').initialCluster);
  });

  it('rejects --advertise-client-domain if it is not a DNS domain', () => {
    for (const domain of ['.svc.cluster.local', 'shop..svc', 'shop.svc:2379', '$(NAMESPACE).svc'])
      expect(() => pod('q-1', { 'advertise-client-domain': domain })).toThrow('a DNS domain');
  });

  it('does not bootstrap with --initial-cluster-state=existing, or if it is not an initial member', () => {
    expect(pod('q-1', { 'initial-cluster-state': 'existing' }).initialClusterState).toBe('existing');
    expect(pod('q-3', { 'initial-cluster-state': 'new' }).initialClusterState).toBe('existing');
  });

  it('joins instead of bootstrapping if it is not among the first --bootstrap-size pods', () => {
    expect(pod('q-3')).toMatchObject({ initialClusterState: 'existing', joinsByItself: true });
    expect(pod('q-3').initialCluster).toHaveLength(4);
    expect(pod('q-0', { 'bootstrap-size': 1 }).initialCluster).toHaveLength(1);
  });

  it('derives the URLs of pods beyond the initial cluster size, to check them for an existing cluster', () => {
    const later = (name: string, more: object = {}) => pod(name, more).laterPeerUrls.map(({ url }) => url);
    expect(later('q-0', { 'bootstrap-size': 7 })).toEqual([
      'http://q-7.quorate-headless:2380',
      'http://q-8.quorate-headless:2380',
    ]);
    expect([later('q-3'), later('q-8', { 'bootstrap-size': 9 })]).toEqual([[], []]);
  });

  it('takes --bootstrap-start as the ordinal of the first initial member', () => {
    const start = { 'bootstrap-start': 5 };
    const founding = pod('q-5', start);
    expect(founding.initialCluster.map(({ name }) => name).sort()).toEqual(['q-5', 'q-6', 'q-7']);
    expect(founding.laterPeerUrls.map(({ url }) => url)).toContain('http://q-8.quorate-headless:2380');
    expect(['q-4', 'q-5', 'q-7', 'q-8'].map((name) => pod(name, start).initialClusterState)).toEqual([
      'existing',
      'new',
      'new',
      'existing',
    ]);
  });

  it('computes the same cluster ID and member list as the other pods', () => {
    const [first, second] = [pod('q-0'), pod('q-2')];
    expect(first.clusterId).toBe(second.clusterId);
    expect(first.initialCluster).toEqual(second.initialCluster);
    expect(first.memberId).not.toBe(second.memberId);
  });

  it('rejects a member name that does not end in an ordinal', () => {
    expect(() => pod('quorate')).toThrow('needs a name that ends in a number, such as quorate-0, not "quorate"');
  });
});
