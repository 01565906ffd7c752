/** Maintenance.Snapshot from a client's side. test/compatibility/conformance/backup.long.test.ts checks the file with etcd. */
import { connect } from 'node:http2';
import { Metadata } from '@grpc/grpc-js';
import { SnapshotResponse } from '../../../../proto/gen/etcd/maintenance.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { TestServer } from '../test-server.ts';
import { header } from '../fake-member.ts';

const passBytes = (bytes: Buffer): Buffer => bytes;
const file = Buffer.from(Array.from({ length: 200_000 }, (_, place) => place % 251));
let fixture: TestServer;
/** Replaces the server's stall timeout of one minute. Only the test of that timeout shortens it. */
let stallMs = 60_000;
beforeAll(async () => {
  const setTimer: Clock['setTimer'] = (fire, ms) => systemClock.setTimer(fire, ms === 60_000 ? stallMs : ms);
  fixture = await TestServer.open({ clock: { ...systemClock, setTimer } });
});
afterAll(() => fixture.close());

/** Resolves with the messages of a Snapshot call, or rejects with its error status. */
function backUp(): Promise<readonly SnapshotResponse[]> {
  const path = '/etcdserverpb.Maintenance/Snapshot';
  const call = fixture.client.makeServerStreamRequest(path, passBytes, passBytes, Buffer.alloc(0), new Metadata());
  const messages: SnapshotResponse[] = [];
  call.on('data', (bytes: Buffer) => messages.push(SnapshotResponse.decode(bytes)));
  return new Promise((resolve, reject) => {
    call.on('error', reject);
    call.on('end', () => resolve(messages));
  });
}

it('Maintenance.Snapshot reports the remaining bytes in each chunk, and rejects a fifth concurrent call', async () => {
  let closed = 0;
  let start = (): void => undefined;
  const isStarted = new Promise<void>((resolve) => {
    start = resolve;
  });
  let opened = 0;
  fixture.member.openBackup = async () => {
    opened += 1;
    await isStarted;
    async function* pieces(): AsyncGenerator<Buffer> {
      for (let at = 0; at < file.length; at += 4_096) yield file.subarray(at, at + 4_096);
    }
    const close = async (): Promise<void> => void (closed += 1);
    return { header, revision: 1, bytes: file.length - 32, pieces: pieces(), close };
  };
  const running = [backUp(), backUp(), backUp(), backUp()];
  await expect.poll(() => opened).toBe(4);
  await expect(backUp()).rejects.toMatchObject({ code: 8 });
  start();
  for (const messages of await Promise.all(running)) {
    expect(Buffer.concat(messages.map(({ blob }) => blob)).equals(file)).toBe(true);
    const left = messages.map(({ remainingBytes }) => Number(remainingBytes));
    expect(left).toEqual(left.toSorted((a, b) => b - a));
    expect(left.at(-1)).toBe(0);
  }
  expect(closed).toBe(4);
});

it('Maintenance.Snapshot ends with INTERNAL if reading the backup fails midway', async () => {
  fixture.member.openBackup = async () => {
    async function* pieces(): AsyncGenerator<Buffer> {
      yield file;
      throw new Error('the disk is gone');
    }
    return { header, revision: 1, bytes: 2 * file.length, pieces: pieces(), close: async () => undefined };
  };
  await expect(backUp()).rejects.toMatchObject({ code: 13 });
});

it('Maintenance.Snapshot times out and closes the backup if the client stops reading', async () => {
  stallMs = 300;
  let isClosed = false;
  fixture.member.openBackup = async () => {
    async function* pieces(): AsyncGenerator<Buffer> {
      for (;;) yield file;
    }
    const close = async (): Promise<void> => void (isClosed = true);
    return { header, revision: 1, bytes: 1e9, pieces: pieces(), close };
  };
  // grpc-js would read ahead.
  const session = connect(fixture.server.addresses[0]?.url ?? '');
  const headers = { 'content-type': 'application/grpc', te: 'trailers' };
  const stream = session.request({ ':method': 'POST', ':path': '/etcdserverpb.Maintenance/Snapshot', ...headers });
  stream.on('error', () => undefined);
  stream.end(Buffer.alloc(5));
  await expect.poll(() => isClosed, { timeout: 10_000 }).toBe(true);
  session.destroy();
});
