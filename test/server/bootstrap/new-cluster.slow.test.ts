import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { StartupPeerPort } from '../../../server/bootstrap/cluster-info.ts';
import { LaterMembers } from '../../../server/bootstrap/later-members.ts';
import { agreeOnBootstrap } from '../../../server/bootstrap/new-cluster.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { freePort } from '../../harness/ports.ts';

const deps = { certificates: undefined, logger: silentLogger, signal: undefined };

describe('an empty member that learns of a peer just after its search for data', () => {
  it.each([
    { kind: 'lost', peer: 'has the data of its cluster', isListed: true },
    { kind: 'bootstrapped', peer: 'belongs to another cluster', isListed: false },
  ])('ends as $kind if the peer $peer', async ({ kind, isListed }) => {
    const peerUrls = [`http://127.0.0.1:${await freePort()}`];
    const config = { ...createConfig({ 'listen-peer-urls': 'http://127.0.0.1:0' }), joinsByItself: true };
    const ownUrls = config.initialAdvertisePeerUrls.map(({ url }) => url);
    const members = [{ id: 2n, name: 'peer', peerUrls, clientUrls: [] }];
    if (isListed) members.push({ id: 1n, name: config.name, peerUrls: ownUrls, clientUrls: [] });
    const response = { clusterId: 7n, members, bootstrapDisks: new Map() };
    const peer = new StartupPeerPort();
    onTestFinished(() => peer.close());
    await peer.open(createConfig({ 'listen-peer-urls': peerUrls.join() }).listenPeerUrls, deps, () => response);

    const later = new LaterMembers(config, deps);
    const survey = later.survey.bind(later);
    vi.spyOn(later, 'survey').mockImplementationOnce(async () => {
      const found = await survey();
      later.record({ peerUrls, response });
      return found;
    });
    const identityFile = new MemoryIdentityFile();
    expect(await agreeOnBootstrap({ ...deps, config, identityFile, later })).toMatchObject({ kind });
  });
});
