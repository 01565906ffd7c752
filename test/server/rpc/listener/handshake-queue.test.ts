import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { HandshakeQueue } from '../../../../server/rpc/listener/handshake-queue.ts';

/** Queues `count` connections. Each event loop iteration takes 1 ms. */
function queueOf(count: number) {
  let now = 0;
  const deferred: (() => void)[] = [];
  const started: number[] = [];
  const waits: number[] = [];
  const queue = new HandshakeQueue({ now: () => now, defer: (work) => deferred.push(work) }, (ms) => waits.push(ms));
  const sockets = Array.from({ length: count }, () => new PassThrough());
  for (const [id, socket] of sockets.entries()) queue.add(socket as unknown as Socket, () => started.push(id));
  const iterate = (times: number, isAccepting = false): void => {
    for (const end = now + times; now < end; now += 1) {
      if (isAccepting) queue.noteAccepted();
      for (const work of deferred.splice(0)) work();
    }
  };
  return { sockets, deferred, started, waits, iterate };
}

it('the queue alternates between its oldest and newest connection, and then stops running', () => {
  const { started, deferred, iterate } = queueOf(5);
  iterate(6);
  expect(started).toEqual([0, 4, 1, 3, 2]);
  expect(deferred).toEqual([]);
});

it('handshakes yield to arriving connections, but for at most 10 ms', () => {
  const { waits, iterate } = queueOf(5);
  iterate(25, true);
  iterate(2);
  expect(waits).toEqual([1, 11, 21, 25, 26]);
});

it('the queue reports each wait once, including those of clients that gave up', async () => {
  const { sockets, started, waits, iterate } = queueOf(3);
  iterate(2);
  await Promise.all(sockets.map((socket) => once(socket.destroy(), 'close')));
  iterate(5);
  expect({ started, waits }).toEqual({ started: [0], waits: [1, 2, 2] });
});
