/** The conditions under which a peer counts as exited, against real TCP ports. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { ExitDetector } from '../../../../server/rpc/peer/exit-detector.ts';

/** A detector with two incoming streams and a closed outgoing one. Each probe adds its timeout to `seen.probes`. */
async function connected(onConnection: (socket: Socket) => void = (socket) => socket.resume()) {
  const server = createServer(onConnection).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const route = { url: `http://localhost:${(server.address() as AddressInfo).port}`, ip: '127.0.0.1' };
  const seen = { exits: 0, isOutgoingOpen: false, probes: [] as (() => void)[], endedProbes: 0 };
  const setTimer = (timeOut: () => void) => {
    seen.probes.push(timeOut);
    return { cancel: () => void (seen.endedProbes += 1) };
  };
  const detector = new ExitDetector({
    clock: { ...systemClock, setTimer },
    closedRoute: () => (seen.isOutgoingOpen ? undefined : route),
    exited: () => void (seen.exits += 1),
  });
  const [control, bulk] = [{}, {}];
  detector.incomingUsed('control', control);
  detector.incomingUsed('bulk', bulk);
  onTestFinished(() => {
    detector.stop();
    server.close();
  });
  const closeIncoming = () => [control, bulk].forEach((stream) => detector.incomingClosed(stream));
  return { server, detector, seen, control, closeIncoming };
}

it("ExitDetector reports a peer's exit once its streams have closed and its port refuses a connection", async () => {
  const { server, detector, seen, closeIncoming } = await connected();
  server.close();
  closeIncoming();
  await expect.poll(() => seen.exits).toBe(1);
  detector.check();
  expect(seen.probes).toHaveLength(1);
});

it.each(['end', 'resetAndDestroy'] as const)(
  "ExitDetector reports a peer's exit if a proxy accepts the TCP probe and then closes it with %s()",
  async (close) => {
    const { seen, closeIncoming } = await connected((socket) => socket[close]());
    closeIncoming();
    await expect.poll(() => seen.exits).toBe(1);
  },
);

it('ExitDetector treats a peer that accepts the TCP probe as running, and closes the probe on timeout', async () => {
  const { server, seen, closeIncoming } = await connected();
  closeIncoming();
  const [socket] = await once(server, 'connection');
  seen.probes[0]?.();
  await once(socket, 'close');
  expect(seen.exits).toBe(0);
});

it('ExitDetector does not probe whether a peer has exited while a stream in either direction is open', async () => {
  const { detector, seen, control, closeIncoming } = await connected();
  detector.incomingClosed(control);
  seen.isOutgoingOpen = true;
  closeIncoming();
  expect(seen.probes).toHaveLength(0);
  seen.isOutgoingOpen = false;
  detector.check();
  expect(seen.probes).toHaveLength(1);
});

it('ExitDetector checks whether a peer has exited even if an obsolete stream from it remains open', async () => {
  const { detector, seen, control } = await connected();
  const newer = {};
  detector.incomingUsed('bulk', newer);
  for (const stream of [control, newer]) detector.incomingClosed(stream);
  expect(seen.probes).toHaveLength(1);
});

it.each(['incoming', 'outgoing'])(
  'ExitDetector treats a peer as running if its %s stream reconnects during the TCP probe',
  async (direction) => {
    const { server, detector, seen, closeIncoming } = await connected();
    server.close();
    closeIncoming();
    if (direction === 'incoming') detector.incomingUsed('control', {});
    else seen.isOutgoingOpen = true;
    await expect.poll(() => seen.endedProbes).toBe(1);
    expect(seen.exits).toBe(0);
  },
);
