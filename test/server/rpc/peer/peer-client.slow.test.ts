import { setImmediate as nextTurn } from 'node:timers/promises';
import { connectivityState } from '@grpc/grpc-js';
import { expect, it, onTestFinished, vi } from 'vitest';
import { fetchDescription } from '../../../../server/rpc/peer/describe.ts';
import { freePort } from '../../../harness/ports.ts';
import { fetchState } from '../../../../server/rpc/peer/state-fetch.ts';
import { peerClient } from '../../../../server/rpc/peer/peer-client.ts';
import { hello } from '../../../../server/rpc/peer/peer-frames.ts';
import { portThatDropsPackets, portThatStaysSilent, recordSockets } from '../../../harness/silent-addresses.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';

it('a call to a peer fails at the connect deadline and closes its socket', async () => {
  const ports = [await portThatDropsPackets(), await portThatStaysSilent()];
  const sockets = recordSockets(...ports);
  const greeting = hello({ clusterId: 1n, memberId: 2n }, 1n, 'state');
  // The stall timer never fires on this clock.
  const fetch = (port: number): Promise<void> =>
    fetchState(
      { url: `http://127.0.0.1:${port}`, certificates: undefined },
      greeting,
      async () => undefined,
      new VirtualClock(),
    );
  await Promise.all(ports.map((port) => expect(fetch(port)).rejects.toThrow('no connection within 5000 ms')));
  expect(sockets().map(({ destroyed }) => destroyed)).toEqual([true, true]);
}, 20_000);

it('a peer client that is closed after a failed call does not reconnect', async () => {
  const port = await freePort();
  const sockets = recordSockets(port);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const failed = fetchDescription({ url: `http://127.0.0.1:${port}`, certificates: undefined });
  await expect(failed).rejects.toThrow('ECONNREFUSED');
  // grpc-js leaves a reconnect scheduled even though the channel is closed.
  expect(vi.getTimerCount()).toBeGreaterThan(0);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(sockets().map(({ destroyed }) => destroyed)).toEqual([true]);
});

it('a peer client stays closed if it is closed before the address is resolved', async () => {
  const client = peerClient({ url: `http://127.0.0.1:${await portThatStaysSilent()}`, certificates: undefined });
  client.getChannel().getConnectivityState(true);
  client.close();
  await nextTurn();
  expect(client.getChannel().getConnectivityState(false)).toBe(connectivityState.SHUTDOWN);
});
