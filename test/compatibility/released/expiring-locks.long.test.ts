import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.js';
import { withCluster } from '../../harness/cluster.js';
import { quorateMain, requirePeer } from '../../harness/etcd.js';
import { backUp } from '../../integration/restoring.js';
import { buildRelease, needsHistory } from './old-release.js';

async function send(endpoint: string, method: string, path: string): Promise<readonly [number, string]> {
  const response = await fetch(`http://${endpoint}/locks/${path}`, { method });
  return [response.status, await response.text()];
}

/** Releases one of two locks of an SDK client over HTTP. */
async function expectSingleRelease(endpoint: string): Promise<void> {
  const client = await connect(endpoint, { timeout: 60_000 });
  try {
    const [named, other] = [await client.mutex('named').acquire(), await client.mutex('other').acquire()];
    const { lease } = JSON.parse((await send(endpoint, 'GET', 'named'))[1]).holders[0];
    expect(await send(endpoint, 'DELETE', `named?lease=${lease}`)).toEqual([204, '']);
    await expect.poll(() => named.state, { timeout: 30_000 }).toBe('lost');
    expect(await other.release()).toBe(true);
  } finally {
    await client.close();
  }
}

describe.runIf(requirePeer('quorate') && needsHistory())('release 0.9.0', () => {
  it('refuses `owner` over HTTP until its last member is upgraded, and then the backup', {
    timeout: 600_000,
  }, async () => {
    const oldMain = await buildRelease('285f7154');
    const folder = await mkdtemp(join(tmpdir(), 'quorate-expiring-'));
    onTestFinished(() => rm(folder, { recursive: true, force: true }));
    await withCluster({ program: 'quorate', main: oldMain }, async (cluster) => {
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const [first = ''] = endpoints;
      for (const [upgraded, member] of cluster.members.entries()) {
        for (const [at, endpoint] of endpoints.entries()) {
          const [status, text] = at < upgraded ? [501, 'older release'] : [400, '"owner" is unknown'];
          for (const [method, path] of [
            ['POST', 'a?owner=x&wait=5'],
            ['PUT', 'a/renew?owner=x&ttl=5'],
            ['DELETE', 'a?owner=x'],
          ] as const)
            expect(await send(endpoint, method, path)).toEqual([status, expect.stringContaining(text)]);
        }
        if (upgraded > 0) await expectSingleRelease(first);
        await member.stop();
        await member.start(quorateMain);
        await cluster.untilSettled();
      }
      await expect.poll(async () => (await send(first, 'POST', 'a?owner=x'))[0], { timeout: 30_000 }).toBe(200);
      await writeFile(join(folder, 'backup.db'), await backUp({ clientUrls: [`http://${first}`] }));
    });
    const args = [oldMain, 'restore', join(folder, 'backup.db'), '--data-dir', join(folder, 'data')];
    await expect(promisify(execFile)(process.execPath, args)).rejects.toMatchObject({
      code: 12,
      stderr: expect.stringContaining('it has feature level 9'),
    });
  });
});
