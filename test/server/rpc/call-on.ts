/** Helpers for typed gRPC calls on a client connection. */
import { type Client, Metadata } from '@grpc/grpc-js';
import { decodeMessage, encodeMessage } from '../../../server/rpc/framing/codec.ts';
import type { UnaryMethod } from '../../../server/rpc/call/unary-calls.ts';

const passBytes = (bytes: Buffer): Buffer => bytes;

export function callOn<Request, Response>(
  client: Client,
  service: { readonly fullName: string },
  method: UnaryMethod<Request, Response>,
  request: Request,
  timeoutMs = 10_000,
): Promise<Response> {
  const bytes = encodeMessage(method.requestType, request);
  const path = `/${service.fullName}/${method.name}`;
  const options = { deadline: Date.now() + timeoutMs };
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, passBytes, passBytes, bytes, new Metadata(), options, (error, response) =>
      error === null && response !== undefined ? resolve(decodeMessage(method.responseType, response)) : reject(error),
    );
  });
}

/** A streaming call that discards its responses and records its final status. */
export class OpenStream {
  readonly ended: Promise<{ readonly code: number; readonly text: string; readonly quorateCode: string | undefined }>;
  told = 0;

  private constructor(stream: NodeJS.EventEmitter) {
    stream.on('data', () => {
      this.told += 1;
    });
    stream.on('error', () => undefined);
    this.ended = new Promise((resolve) => {
      stream.on('status', ({ code, details, metadata }: { code: number; details: string; metadata: Metadata }) => {
        resolve({ code, text: details, quorateCode: metadata.get('quorate-code')[0]?.toString() });
      });
    });
  }

  static ofKind(
    kind: { readonly requestStream?: boolean; readonly responseStream?: boolean },
    client: Client,
    path: string,
    request: Buffer,
    metadata = new Metadata(),
  ): OpenStream {
    if (kind.requestStream === true) return OpenStream.bidi(client, path, [request], metadata);
    if (kind.responseStream === true) return OpenStream.server(client, path, request, metadata);
    return new OpenStream(client.makeUnaryRequest(path, passBytes, passBytes, request, metadata, () => undefined));
  }

  /** Opens a server-streaming call. */
  static server(client: Client, path: string, request: Buffer, metadata = new Metadata()): OpenStream {
    return new OpenStream(client.makeServerStreamRequest(path, passBytes, passBytes, request, metadata));
  }

  /** Opens a bidirectional call and sends `requests`, without half-closing. */
  static bidi(client: Client, path: string, requests: readonly Buffer[], metadata = new Metadata()): OpenStream {
    const stream = client.makeBidiStreamRequest(path, passBytes, passBytes, metadata);
    for (const request of requests) stream.write(request);
    return new OpenStream(stream);
  }
}
