/** Only resets of unanswered calls count against the reset limit, whether a call is served directly or relayed. */
import { constants } from 'node:http2';
import { LeaseKeepAliveRequest } from '../../../../proto/gen/etcd/lease.ts';
import { beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { type LogFields, silentLogger } from '../../../../server/lib/logger.ts';
import { flag, frameType } from '../../../../server/rpc/http2/frames.ts';
import { RESET_BURST_MAX } from '../../../../server/rpc/http2/reset-limit.ts';
import { type ServedMember, serveMember } from '../served-member.ts';
import { frame, number32, RawClient } from '../http2/loopback.ts';
import { type Fields, GRPC, grpcMessage, GZIP, requestFrame } from './raw-calls.ts';

const KEEP_ALIVE = 'POST /etcdserverpb.Lease/LeaseKeepAlive';
const BATCH = 200;
const cancel = (id: number): Buffer => frame('reset', id, number32(constants.NGHTTP2_CANCEL));
const streamIds = (first: number, count: number): number[] => Array.from({ length: count }, (_, at) => first + 2 * at);
const renewal = (id: number, fields: Fields): Buffer =>
  frame('data', id, grpcMessage(LeaseKeepAliveRequest.encode({ ID: 7n }).finish(), fields));

let member: ServedMember;
let warnings: [string, LogFields | undefined][];

beforeEach(async () => {
  warnings = [];
  const logger = { ...silentLogger, warn: (message: string, fields?: LogFields) => warnings.push([message, fields]) };
  // The clock stands still, so the limit does not recover on a slow machine.
  member = await serveMember({ logger, clock: { ...systemClock, now: () => 0 } });
});

/** Resolves with whether every stream received DATA, rather than a reset or the end of the connection. */
async function areAnswered(client: RawClient, ids: readonly number[]): Promise<boolean> {
  for (const id of ids) {
    const last = await client.waitForFrame(
      ({ type, stream }) => stream === id && (type === frameType.data || type === frameType.reset),
    );
    if (last?.type !== frameType.data) return false;
  }
  client.frames.length = 0;
  return true;
}

it.each<[path: string, count: number, call: (id: number) => readonly Buffer[]]>([
  ['direct gRPC', RESET_BURST_MAX + BATCH, (id) => [requestFrame(id, KEEP_ALIVE, GRPC), renewal(id, GRPC)]],
  ['gzip gRPC', 1_400, (id) => [requestFrame(id, KEEP_ALIVE, GZIP), renewal(id, GZIP)]],
  ['/watch', 1_400, (id) => [requestFrame(id, 'GET /watch/other', {}, flag.endStream)]],
])(
  'the rapid reset protection lets a client cancel streams that already got a response (%s, %i streams)',
  { tags: 'expensive' },
  async (_, count, call) => {
    const client = RawClient.connect(member.port);
    client.send(frame('window', 0, number32(2 ** 30)), requestFrame(1, 'GET /watch/key', {}, flag.endStream));
    expect(await areAnswered(client, [1])).toBe(true);
    for (let done = 0; done < count; done += BATCH) {
      const ids = streamIds(3 + 2 * done, BATCH);
      client.send(...ids.flatMap(call));
      expect(await areAnswered(client, ids), `after ${done} resets`).toBe(true);
      client.send(...ids.map(cancel));
    }
    await member.http('/kv/key', { method: 'PUT', body: 'v' });
    expect(await areAnswered(client, [1])).toBe(true);
    expect(warnings).toEqual([]);
    client.socket.destroy();
  },
);

it('a rapid reset attack closes the connection, and the server logs only one warning per client host', async () => {
  for (const _ of [1, 2]) {
    const client = RawClient.connect(member.port);
    client.send(...streamIds(1, RESET_BURST_MAX + 1).flatMap((id) => [requestFrame(id, KEEP_ALIVE, GRPC), cancel(id)]));
    expect(await client.ended()).toBe('ENHANCE_YOUR_CALM');
    client.socket.destroy();
  }
  const fields = {
    caller: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
    reason: expect.stringContaining('4096 at once'),
  };
  expect(warnings).toEqual([['connection closed', fields]]);
});
