/** Adapts a grpc-js client to the SDK's `Connection` interface, including server-streaming calls. */
import { type Client, type ClientDuplexStream, type ClientReadableStream, Metadata, status } from '@grpc/grpc-js';
import type {
  CallStatus,
  Connection,
  Metadata as Values,
  Stream,
  StreamHandler,
  UnaryDone,
  UnaryOptions,
} from '../../../client/transport/transport.ts';
import { servedServices } from '../../../server/rpc/client-services.ts';
import { pathOf } from './call-rules.ts';

/** The paths of the server-streaming RPCs. */
const SERVER_STREAMING = new Set(
  servedServices.flatMap((service) =>
    Object.values(service.methods)
      .filter(({ requestStream, responseStream }) => responseStream && !requestStream)
      .map((method) => pathOf(service, method)),
  ),
);

type AnyStream = ClientReadableStream<Buffer> | ClientDuplexStream<Buffer, Buffer>;

const pass = (bytes: Buffer): Buffer => bytes;

export class GrpcJsConnection implements Connection {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  unary(method: string, request: Uint8Array, { metadata }: UnaryOptions, done: UnaryDone): () => void {
    const headers = headersOf(metadata);
    const call = this.#client.makeUnaryRequest(method, pass, pass, Buffer.from(request), headers, (error, result) =>
      done(error === null ? statusOf({ code: status.OK, details: '' }) : statusOf(error), result),
    );
    return () => call.cancel();
  }

  stream(method: string, metadata: Values, handler: StreamHandler): Stream {
    const headers = headersOf(metadata);
    const withHandlers = <S extends AnyStream>(stream: S): S => {
      stream.on('data', (bytes: Buffer) => handler.onMessage(bytes));
      stream.on('error', () => undefined);
      stream.on('status', (end: { code: number; details: string }) => handler.onEnd(statusOf(end)));
      return stream;
    };
    const duplex = SERVER_STREAMING.has(method)
      ? undefined
      : withHandlers(this.#client.makeBidiStreamRequest(method, pass, pass, headers));
    let stream: AnyStream | undefined = duplex;
    return {
      send: (bytes) => {
        const request = Buffer.from(bytes);
        if (duplex === undefined)
          stream = withHandlers(this.#client.makeServerStreamRequest(method, pass, pass, request, headers));
        else duplex.write(request);
      },
      pause: () => stream?.pause(),
      resume: () => stream?.resume(),
      cancel: () => stream?.cancel(),
    };
  }

  close(): void {
    this.#client.close();
  }
}

function headersOf(values: Values = {}): Metadata {
  const headers = new Metadata();
  for (const [name, value] of Object.entries(values)) headers.set(name, value);
  return headers;
}

function statusOf({ code, details }: { readonly code: number; readonly details: string }): CallStatus {
  return { name: status[code] as CallStatus['name'], text: details, wasSent: true };
}
