/** Tests which ends of a keepalive stream count as a disconnect of the client, on both gRPC servers. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { connect } from 'node:http2';
import { createConnection, type Socket } from 'node:net';
import { LeaseKeepAliveRequest } from '../../../../proto/gen/etcd/lease.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { GrpcTransport } from '../../../../client/transport/grpc-transport.ts';
import { REBIND_ID, readKeepAliveResponse } from '../../../../client/wire/lease-wire.ts';
import { TestServer } from '../test-server.ts';

interface Ends {
  readonly fixture: TestServer;
  readonly client: Socket;
  readonly member: Socket | undefined;
}

const METHOD = '/etcdserverpb.Lease/LeaseKeepAlive';
const body = LeaseKeepAliveRequest.encode({ ID: 1n, binding: { graceMs: 500, sequence: 1n, epoch: '' } }).finish();
const RENEWAL = Buffer.concat([Buffer.of(0, 0, 0, 0, body.length), body]);
/** HTTP/2 frames for stream 1. */
const HALF_CLOSE = Buffer.of(0, 0, 0, 0, 1, 0, 0, 0, 1);
const reset = (code: number): Buffer => Buffer.of(0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, code);
const ignore = (): void => undefined;

const CASES: readonly (readonly [string, boolean, (ends: Ends) => unknown])[] = [
  ['a FIN', true, ({ client }) => client.end()],
  ['a TCP reset', true, ({ client }) => client.resetAndDestroy()],
  ['a stream reset with CANCEL', true, ({ client }) => client.write(reset(8))],
  ['a stream reset with NO_ERROR', true, ({ client }) => client.write(reset(0))],
  ['a half-close with a stream reset', false, ({ client }) => client.write(Buffer.concat([HALF_CLOSE, reset(8)]))],
  ['a half-close with a FIN', false, ({ client }) => client.end(HALF_CLOSE)],
  ['a close by the member', false, ({ member }) => member?.destroy()],
  ['a TCP timeout', false, ({ member }) => member?.destroy(Object.assign(new Error('timeout'), { code: 'ETIMEDOUT' }))],
  ['a shutdown', false, ({ fixture }) => fixture.server.stop(0)],
];

describe.each(['builtin', 'grpc-js'] as const)(
  'disconnect detection for lease keepalive streams on the %s server',
  (grpcServer) => {
    it('does not count it as a disconnect when the SDK cancels its stream after a leader change', async () => {
      const fixture = await TestServer.open({ grpcServer });
      const connection = new GrpcTransport().connect(`127.0.0.1:${fixture.server.addresses[0]?.port}`);
      onTestFinished(async () => {
        connection.close();
        await fixture.close();
      });
      const ids: string[] = [];
      const onMessage = (bytes: Uint8Array): void => void ids.push(readKeepAliveResponse(bytes).id);
      const stream = connection.stream(METHOD, {}, { onMessage, onEnd: ignore });
      stream.send(body);
      await expect.poll(() => ids.length).toBe(1);
      fixture.leases.changeLeader?.();
      await expect.poll(() => ids[1]).toBe(REBIND_ID);
      stream.cancel();
      await expect.poll(() => fixture.leases.calls[1]).toEqual(['close', { isDisconnect: false }]);
    });

    it.each(CASES)(
      'distinguishes a client disconnect from other stream endings (%s, disconnect: %s)',
      async (_, isDisconnect, end) => {
        const fixture = await TestServer.open({ grpcServer });
        let member: Socket | undefined;
        const onAccepted = (event: unknown): void => {
          member = (event as { socket: Socket }).socket;
        };
        subscribe('net.server.socket', onAccepted);
        const client = createConnection(fixture.server.addresses[0]?.port ?? 0, '127.0.0.1');
        onTestFinished(async () => {
          unsubscribe('net.server.socket', onAccepted);
          client.destroy();
          await fixture.close();
        });
        const session = connect('http://127.0.0.1', { createConnection: () => client }).on('error', ignore);
        const headers = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' };
        const stream = session.request({ ...headers, ':path': METHOD }).on('error', ignore);
        // The pending renewal keeps the stream open after a half-close.
        fixture.leases.onKeepAlive = () => new Promise(ignore);
        stream.write(RENEWAL);
        await expect.poll(() => fixture.leases.calls.length).toBe(1);
        await end({ fixture, client, member });
        await expect.poll(() => fixture.leases.calls.length).toBe(2);
        expect(fixture.leases.calls[1]).toEqual(['close', { isDisconnect }]);
      },
    );
  },
);
