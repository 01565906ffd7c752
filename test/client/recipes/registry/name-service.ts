/** A gRPC service with one method, which returns the name of the instance that handles the call. */
import { promisify } from 'node:util';
import * as grpc from '@grpc/grpc-js';

const PATH = '/test.Name/Get';
const CALL_TIMEOUT_MS = 60_000;
const serialize = (text: string): Buffer => Buffer.from(text);
const deserialize = (bytes: Buffer): string => bytes.toString();

export interface NameServer {
  readonly server: grpc.Server;
  /** The server's `HOST:PORT`. */
  readonly address: string;
}

/** Listens on a free port of `host`. Each call takes `delayMs`. */
export async function startNameServer(name: string, host = '127.0.0.1', delayMs = 0): Promise<NameServer> {
  const server = new grpc.Server();
  const handle: grpc.handleUnaryCall<string, string> = (_call, respond) => {
    setTimeout(() => respond(null, name), delayMs);
  };
  server.register(PATH, handle, serialize, deserialize, 'unary');
  const port = await promisify(server.bindAsync.bind(server))(`${host}:0`, grpc.ServerCredentials.createInsecure());
  return { server, address: `${host}:${port}` };
}

export class NameClient extends grpc.Client {
  constructor(target: string, options: grpc.ChannelOptions = {}) {
    // With `http_proxy` in the environment, grpc-js would pass the target to that proxy instead of the resolver.
    super(target, grpc.credentials.createInsecure(), { 'grpc.enable_http_proxy': 0, ...options });
  }

  getName(options: grpc.MetadataOptions = {}, timeoutMs = CALL_TIMEOUT_MS): Promise<string> {
    const deadline = Date.now() + timeoutMs;
    return new Promise((resolve, reject) => {
      this.makeUnaryRequest(
        PATH,
        serialize,
        deserialize,
        'request',
        new grpc.Metadata(options),
        { deadline },
        (error, name) => (error === null ? resolve(name ?? '') : reject(error)),
      );
    });
  }
}
