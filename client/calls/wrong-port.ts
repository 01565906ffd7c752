/** Explains an endpoint that speaks gRPC, but has neither Quorate's nor etcd's client API. */
import type { Connection } from '../transport/transport.ts';

/** A method without side effects that the peer port of every release has. */
const DESCRIBE_PATH = '/quorate.internal.Peer/Describe';
const PEER_PORT = 'this is the peer port of a Quorate member: use its client port (--listen-client-urls, default 2379)';
const OTHER_SERVICE = 'another service listens there, neither Quorate nor etcd';

export function describeWrongPort(connection: Connection, timeoutMs: number): Promise<string> {
  return new Promise((resolve) => {
    connection.unary(DESCRIBE_PATH, new Uint8Array(), { timeoutMs }, ({ name }) =>
      resolve(name === 'OK' ? PEER_PORT : OTHER_SERVICE),
    );
  });
}
