/** Tests that a new bootstrap waits, for a limited time, for later members that may still have data. */
import { afterEach, expect, it, vi } from 'vitest';
import { LaterMembers } from '../../../server/bootstrap/later-members.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { freePort } from '../../harness/ports.ts';

function withLaterPod(host: string, port: number): LaterMembers {
  const laterPeerUrls = [endpointUrl(host, port, 'http')];
  const config = {
    name: 'q-0',
    initialClusterToken: 'token',
    initialAdvertisePeerUrls: [],
    laterPeerUrls,
    joinsByItself: true,
  };
  return new LaterMembers(config, { certificates: undefined });
}

afterEach(() => vi.restoreAllMocks());

it('bootstrap waits up to a minute for an unreachable pod whose DNS name resolves, since it may hold cluster data', async () => {
  const port = await freePort();
  const named = withLaterPod('localhost', port);
  expect(await named.survey()).toEqual({
    holders: [],
    pending: [expect.stringContaining(`http://localhost:${port}: `)],
  });
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
  expect((await named.survey()).pending).toEqual([]);
  expect((await withLaterPod('127.0.0.1', port).survey()).pending).toEqual([]);
});

it('a peer that comes and goes does not restart the minute', async () => {
  const later = withLaterPod('127.0.0.1', await freePort());
  const caller = [`http://127.0.0.1:${await freePort()}`];
  later.onCaller(caller);
  expect((await later.survey()).pending).toHaveLength(1);
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
  expect((await later.survey()).pending).toEqual([]);
  later.onCaller(caller);
  expect((await later.survey()).pending).toEqual([]);
});

it('bootstrap waits up to a minute for a peer that keeps dialing but returns no description', async () => {
  const later = withLaterPod('127.0.0.1', await freePort());
  const caller = [`http://127.0.0.1:${await freePort()}`];
  later.onCaller(caller);
  expect((await later.survey()).pending).toEqual([expect.stringContaining('has dialed this member')]);
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
  later.onCaller(caller);
  expect(await later.survey()).toEqual({ holders: [], pending: [] });
});
