/** Expiring locks beside the members, the SDK and the `quoratectl` of the previous release, and on etcd. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, extendLock, releaseLock } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { encodeCommand } from '../../../server/node/codec/command-codec.ts';
import { encodeGrant } from '../../../server/storage/codec/grant-codec.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { grantCommand, grantEntry, proposalId } from '../../server/node/arbitraries.ts';
import { needsHistory, releasedBundle, releasedSdk } from './old-release.ts';

const PATIENT = { timeout: 60_000 };
const owner = 'checkout-17';
const expiry = { owner, duration: 3_600_000 };

async function open(endpoint: string, sdk = { connect }): Promise<Client> {
  const client = await sdk.connect(endpoint, { ...PATIENT, logger: silentLogger });
  onTestFinished(() => client.close({ timeout: 0 }));
  return client;
}

/** Each call is followed by a write, which would hang behind a gap in the session's sequence numbers. */
async function expectUnsupported(client: Client): Promise<void> {
  for (const call of [
    () => client.mutex('a').tryAcquire(expiry),
    () => client.mutex('a').acquire(expiry),
    () => extendLock(client, 'a', expiry),
    () => releaseLock(client, 'a', { owner }),
  ]) {
    await expect(call()).rejects.toMatchObject({ code: 'UNSUPPORTED', outcome: 'notApplied' });
    await client.kv.put('k', 'v');
  }
}

describe.runIf(requirePeer('quorate') && needsHistory())('expiring locks and the previous release', () => {
  it('have the same bytes in the log and on disk, which members compare', async () => {
    const load = async (file: string) => import(await releasedBundle(file));
    const oldLog: { encodeCommand: typeof encodeCommand } = await load('server/node/codec/command-codec.ts');
    const oldDisk: { encodeGrant: typeof encodeGrant } = await load('server/storage/codec/grant-codec.ts');
    await fc.assert(
      fc.property(proposalId, grantCommand, grantEntry, (id, command, entry) => {
        expect(encodeCommand(id, command)).toEqual(oldLog.encodeCommand(id, command));
        expect(encodeGrant(entry)).toEqual(oldDisk.encodeGrant(entry));
      }),
      { seed: 9, numRuns: 1_000 },
    );
  });

  describe('on a current member', () => {
    const members = useMembers('quorate', 1);
    const endpoint = (): string => members().endpoints[0] ?? '';

    it('the old SDK lists such a lock, waits for its end, and steals it', async () => {
      const [current, old] = [await open(endpoint()), await open(endpoint(), await releasedSdk())];
      const { token } = await current.mutex('a').acquire(expiry);
      expect(await old.mutex('a').tryAcquire()).toBeNull();
      expect(await old.locks.query({ name: 'a' })).toMatchObject({ held: [{ name: 'a', mode: 'exclusive', token }] });
      const waiting = old.locks.request('a', (lock) => lock.token);
      await extendLock(current, 'a', { owner, duration: 200 });
      expect(await waiting).toBeGreaterThan(token);
      await current.mutex('a').acquire(expiry);
      await old.locks.request('a', { steal: true }, () => undefined);
      expect(await releaseLock(current, 'a', { owner })).toBe(false);
    });

    it('the old quoratectl shows such a lock, and forces its release', async () => {
      const main = await releasedBundle('ctl/main.ts');
      const ctl = async (...args: string[]): Promise<string> =>
        (await promisify(execFile)(process.execPath, [main, '--endpoints', endpoint(), '--timeout', '60s', ...args]))
          .stdout;
      const client = await open(endpoint());
      const { token } = await client.mutex('order/42').acquire(expiry);
      expect(await ctl('version')).toContain('0.11.0');
      expect(await ctl('locks', 'list')).toContain('order/42');
      expect(await ctl('locks', 'show', 'order/42')).toContain(String(token));
      expect(await ctl('doctor')).not.toContain('order/42');
      await ctl('locks', 'force', 'order/42', '--token', String(token));
      expect(await extendLock(client, 'order/42', expiry)).toBe(false);
    });
  });
});

describe.runIf(requirePeer('etcd'))('expiring locks on etcd', () => {
  const members = useMembers('etcd', 1);

  it('are refused', async () => {
    await expectUnsupported(await open(members().endpoints[0] ?? ''));
  });
});
