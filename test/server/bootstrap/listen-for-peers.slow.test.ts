import { expect, it, onTestFinished } from 'vitest';
import { StartupPeerPort } from '../../../server/bootstrap/cluster-info.ts';
import { listenForPeers } from '../../../server/bootstrap/listen-for-peers.ts';
import { CALLER_URLS_MAX, CALLERS_MAX } from '../../../server/bootstrap/peer-probes.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { callPeer } from '../../../server/rpc/peer/describe.ts';
import { EXCHANGE_PATH } from '../../../server/rpc/peer/peer-client.ts';
import { helloFrame } from '../../../server/rpc/peer/peer-frames.ts';
import { freePort } from '../../harness/ports.ts';

const deps = { certificates: undefined, logger: silentLogger, signal: undefined };
const [url, peerUrl] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
const config = createConfig({ 'listen-peer-urls': url });
const OTHER_ID = 7n;

/** Runs `listenForPeers` until it has received one handshake for each list of URLs. */
function listen(clusterId: bigint, to: bigint, urlLists: readonly string[][]): Promise<readonly string[] | undefined> {
  return listenForPeers({ ...deps, config }, async () => {
    for (const peerUrls of urlLists) {
      const hello = helloFrame({ clusterId, memberId: 2n, peerUrls }, to, 'control');
      await expect(callPeer({ ...deps, url }, EXCHANGE_PATH, hello, 30_000)).rejects.toThrow('no member yet');
    }
  });
}

it('a starting member assumes that its cluster does not exist yet if no peer connects before a timeout', async () => {
  const startedAt = performance.now();
  expect(await listenForPeers({ ...deps, config })).toBeUndefined();
  expect(performance.now() - startedAt).toBeGreaterThan(600);
});

it.each([
  ['has its cluster ID', config.clusterId, OTHER_ID, [peerUrl]],
  ['dials its member ID', OTHER_ID, config.memberId, [peerUrl]],
  ['advertises no URL', config.clusterId, config.memberId, []],
])(
  'a starting member detects its existing cluster when a peer of that cluster connects (case: the peer %s)',
  async (_, clusterId, to, urls) => {
    expect(await listen(clusterId, to, [urls, urls])).toEqual(urls);
  },
);

it.each([
  ['reports', 'lists', url, [peerUrl]],
  ['ignores', 'does not list', peerUrl, undefined],
])(
  "a starting member identifies its existing cluster by the member list: it %s a peer that %s the member's URL",
  async (_, __, listed, expected) => {
    const peer = new StartupPeerPort();
    onTestFinished(() => peer.close());
    const members = [{ id: OTHER_ID, name: 'a', peerUrls: [listed], clientUrls: [] }];
    const { listenPeerUrls } = createConfig({ 'listen-peer-urls': peerUrl });
    await peer.open(listenPeerUrls, deps, () => ({ clusterId: OTHER_ID, members, bootstrapDisks: new Map() }));
    expect(await listen(OTHER_ID, OTHER_ID, [[peerUrl]])).toEqual(expected);
  },
);

it('a starting member limits how many advertised URLs it records from connecting peers, per peer and in total', async () => {
  const urlLists = Array.from({ length: CALLERS_MAX + 1 }, (_, caller) =>
    Array.from({ length: CALLER_URLS_MAX + 1 }, (__, index) => `${peerUrl}/${caller}/${index}`),
  );
  const kept = urlLists.slice(0, -1).flatMap((urls) => urls.slice(0, -1));
  expect(await listen(config.clusterId, config.memberId, urlLists)).toEqual(kept);
});
