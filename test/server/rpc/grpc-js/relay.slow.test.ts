/** The requests that the built-in server relays to Node's HTTP/2 server: plain HTTP and compressed gRPC calls. */
import { once } from 'node:events';
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type ServerHttp2Stream,
} from 'node:http2';
import type { TLSSocket } from 'node:tls';
import { Client, credentials } from '@grpc/grpc-js';
import { KVDefinition, RangeRequest, RangeResponse } from '../../../../proto/gen/etcd/kv.ts';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createConfig } from '../../../../server/config/config.ts';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { decodeMessage, encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { Certificates } from '../../../../server/tls/certificates.ts';
import { Authority } from '../../../harness/certificates.ts';
import { TestServer } from '../test-server.ts';

type StreamHandler = (stream: ServerHttp2Stream) => void;

const LARGE = Buffer.from(Array.from({ length: 1_000_003 }, (_, at) => at % 251));

let fixture: TestServer;
let session: ClientHttp2Session;
let onStream: StreamHandler;

beforeAll(async () => {
  const takeStream = (stream: ServerHttp2Stream): void => {
    stream.on('error', () => undefined);
    onStream(stream);
  };
  fixture = await TestServer.open({
    plainHttp: () => ({ takeStream, takeConnection: (socket) => socket.destroy(), drain: () => undefined }),
  });
});
beforeEach(() => {
  session = connect(`http://127.0.0.1:${fixture.server.addresses[0]?.port}`, { maxSessionMemory: 1_000 });
  onStream = (stream) => {
    stream.respond({ 'x-by': 'node' });
    stream.end('all');
  };
});
afterEach(() => session.destroy());
afterAll(() => fixture.close());

async function bytesOf(stream: ClientHttp2Stream): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of stream) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

describe('the internal relay of non-gRPC HTTP/2 requests to node:http2', () => {
  it('delivers a large response and its trailers to a slow client', async () => {
    let over: Promise<unknown> | undefined;
    onStream = (stream) => {
      over = once(stream, 'close');
      stream.respond({}, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'x-end': 'true' }));
      // The response fits into the relay's buffers, so node:http2 finishes before the client reads.
      stream.end(LARGE.subarray(0, 120_000));
    };
    const request = session.request({ ':path': '/large' });
    const trailers = once(request, 'trailers');
    await once(request, 'response');
    await over;
    await new Promise(setImmediate);
    expect((await bytesOf(request)).equals(LARGE.subarray(0, 120_000))).toBe(true);
    expect((await trailers)[0]).toMatchObject({ 'x-end': 'true' });
  });

  it('carries a large request and response body', async () => {
    onStream = (stream) => {
      stream.respond();
      stream.pipe(stream);
    };
    const request = session.request({ ':method': 'POST', ':path': '/echo' });
    request.end(LARGE);
    expect((await bytesOf(request)).equals(LARGE)).toBe(true);
  });

  it('forwards 100 Continue', async () => {
    onStream = (stream) => {
      stream.additionalHeaders({ ':status': 100 });
      stream.respond();
      stream.pipe(stream);
    };
    const request = session.request({ ':method': 'POST', ':path': '/echo', expect: '100-continue' });
    await once(request, 'continue');
    request.end('body');
    expect((await bytesOf(request)).toString()).toBe('body');
  });

  it("preserves the client's source port", async () => {
    let port: number | undefined;
    onStream = (stream) => {
      port = stream.session?.socket.remotePort;
      stream.respond();
      stream.end();
    };
    await bytesOf(session.request({ ':path': '/' }));
    expect(port).toBe(session.socket.localPort);
  });

  it.each<[how: string, lose: StreamHandler]>([
    ['destroyed', (stream) => stream.session?.destroy()],
    ['closed with GOAWAY', (stream) => stream.session?.goaway(constants.NGHTTP2_INTERNAL_ERROR)],
  ])('reconnects after its internal connection was %s', async (_, lose) => {
    onStream = lose;
    const lost = session.request({ ':path': '/' });
    lost.on('error', () => undefined);
    await new Promise((resolve) => lost.once('close', resolve));
    onStream = (stream) => {
      stream.respond();
      stream.end('again');
    };
    expect((await bytesOf(session.request({ ':path': '/' }))).toString()).toBe('again');
  });

  it('closes the relayed stream when the client cancels', async () => {
    let ended: Promise<unknown> | undefined;
    onStream = (stream) => {
      ended = once(stream, 'close');
      stream.respond();
      stream.write('a');
    };
    const request = session.request({ ':path': '/' });
    await once(request, 'data');
    request.close(constants.NGHTTP2_CANCEL);
    await ended;
  });
});

describe('a compressed gRPC call', () => {
  it.each([1, 2])('succeeds with compression algorithm %i', async (algorithm) => {
    const address = `127.0.0.1:${fixture.server.addresses[0]?.port}`;
    const client = new Client(address, credentials.createInsecure(), {
      'grpc.default_compression_algorithm': algorithm,
      'grpc.use_local_subchannel_pool': 1,
    });
    const key = Buffer.alloc(5_000, 'k');
    const response = await new Promise<RangeResponse>((resolve, reject) => {
      client.makeUnaryRequest(
        `/${KVDefinition.fullName}/Range`,
        (request: RangeRequest) => encodeMessage(RangeRequest, request),
        (bytes) => decodeMessage(RangeResponse, bytes),
        RangeRequest.fromPartial({ key }),
        (error, value) => (error === null && value !== undefined ? resolve(value) : reject(error)),
      );
    });
    client.close();
    expect(response.header).toBeDefined();
  });
});

it('concurrent HTTP/2 requests relayed to node:http2 do not mix up their bodies when others are reset', async () => {
  onStream = (stream) => {
    stream.respond();
    stream.pipe(stream);
  };
  const bodies = Array.from({ length: 12 }, (_, at) => LARGE.subarray(at, 200_000));
  await Promise.all(
    bodies.map(async (body, at) => {
      const request = session.request({ ':method': 'POST', ':path': '/echo' });
      if (at % 4 === 3) {
        request.write(body);
        await once(request, 'data');
        request.close(constants.NGHTTP2_NO_ERROR);
        return;
      }
      request.end(body);
      expect((await bytesOf(request)).equals(body)).toBe(true);
    }),
  );
});

it("the handler of an HTTP/2 request relayed to node:http2 can read the client's TLS certificate", async () => {
  const authority = new Authority();
  const { certFile, keyFile } = authority.issue('server');
  const { clientTls } = createConfig({
    'listen-client-urls': 'https://127.0.0.1:0',
    'cert-file': certFile,
    'key-file': keyFile,
    'trusted-ca-file': authority.certFile,
  });
  const certificates = new Certificates({ settings: clientTls, clock: systemClock, logger: silentLogger });
  const secure = await TestServer.open({
    listen: [endpointUrl('127.0.0.1', 0, 'https')],
    certificates,
    plainHttp: () => ({
      takeStream(stream) {
        const caller = stream.session?.socket as TLSSocket;
        stream.respond();
        stream.end(`${String(caller.getPeerCertificate().subject.CN)} ${caller.remotePort}`);
      },
      takeConnection: (socket) => socket.destroy(),
      drain: () => undefined,
    }),
  });
  const { cert, key } = authority.issue('alice');
  const alice = connect(`https://localhost:${secure.server.addresses[0]?.port}`, { ca: authority.cert, cert, key });
  const responseBody = await bytesOf(alice.request({ ':path': '/' }));
  expect(responseBody.toString()).toBe(`alice ${alice.socket.localPort}`);
  alice.destroy();
  await secure.close();
  certificates.close();
});
