/**
 * A unary gRPC client that sends and returns raw message bytes. The caller does the encoding, so tests can also send
 * malformed and oversized messages.
 */
import { type ChannelOptions, Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js';

const options: ChannelOptions = {
  'grpc.max_receive_message_length': -1,
  'grpc.max_send_message_length': -1,
  'grpc.use_local_subchannel_pool': 1,
  // A short backoff, so that the client reconnects quickly to a restarted member.
  'grpc.initial_reconnect_backoff_ms': 50,
  'grpc.min_reconnect_backoff_ms': 50,
  'grpc.max_reconnect_backoff_ms': 100,
};

export type RawAnswer =
  | { readonly ok: true; readonly bytes: Buffer }
  | {
      readonly ok: false;
      readonly code: number;
      readonly text: string;
      /** Set only for calls through the JSON gateway. */
      readonly httpStatus?: number;
    };

export class RawClient {
  readonly #client: Client;
  readonly endpoint: string;

  /** `endpoint` is host:port. */
  constructor(endpoint: string) {
    this.endpoint = endpoint;
    this.#client = new Client(endpoint, credentials.createInsecure(), options);
  }

  /** Calls `method`, a full path such as /etcdserverpb.KV/Range. A gRPC error is returned as a result, never thrown. */
  call(method: string, message: Uint8Array, timeoutMs = 30_000, token?: string): Promise<RawAnswer> {
    const metadata = new Metadata();
    if (token !== undefined) metadata.set('token', token);
    return new Promise((resolve) => {
      this.#client.makeUnaryRequest(
        method,
        (bytes: Uint8Array) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength),
        (bytes: Buffer) => bytes,
        message,
        metadata,
        { deadline: Date.now() + timeoutMs },
        (error: ServiceError | null, bytes?: Buffer) => resolve(answer(error, bytes)),
      );
    });
  }

  /** Resolves when the connection is ready, or rejects at `deadline`. */
  connect(deadline: Date): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#client.waitForReady(deadline, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  close(): void {
    this.#client.close();
  }
}

function answer(error: ServiceError | null, bytes: Buffer | undefined): RawAnswer {
  if (error !== null) return { ok: false, code: error.code, text: error.details };
  return { ok: true, bytes: bytes ?? Buffer.alloc(0) };
}
