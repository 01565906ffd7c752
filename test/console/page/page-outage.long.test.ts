/** Every screen of the console reports an outage and its end by itself. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { Cluster, type ClusterMember } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { type Address, allScreens, launch, open } from '../browser.ts';
import { startDemo } from '../demo.ts';

describe.runIf(requirePeer('quorate', 'chromium'))('the console during an outage', () => {
  it('shows on every screen when the leader or the member is lost, and when it is back', async () => {
    const cluster = await Cluster.start({ program: 'quorate', size: 2 });
    onTestFinished(() => cluster.end());
    const [member, peer] = cluster.members as [ClusterMember, ClusterMember];
    const demo = await startDemo([member.spec.endpoint]);
    onTestFinished(async () => {
      await demo.close();
    });
    const browser = await launch();
    onTestFinished(() => browser.close());
    const context = await browser.newContext();
    const addresses: readonly Address[] = [
      ...allScreens(demo),
      ['keys', { view: 'size' }],
      ['queue', { ...demo.details.queue, search: 'receipt-17' }],
      ['key', { key: 'maintenance', tab: 'unknown' }],
    ];
    for (const address of addresses) await open(await context.newPage(), member.spec.endpoint, ...address);
    const expectEverywhere = async (selector: string, pattern: RegExp): Promise<void> => {
      for (const page of context.pages()) {
        const options = { message: page.url(), interval: 500, timeout: 40_000 };
        await expect.poll(() => page.locator(selector).textContent(), options).toMatch(pattern);
      }
    };

    peer.kill();
    await expectEverywhere('.banners', /has no leader/);
    await peer.start();
    await cluster.untilSettled();
    await expectEverywhere('.banners', /^$/);

    member.kill();
    await expectEverywhere('main', /no response from the member/i);
    await member.start();
    await cluster.untilSettled();
    await expectEverywhere('main', /^(?![^]*(no response from the member|has no leader))/i);
  }, 300_000);
});
