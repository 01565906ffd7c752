import type { InProcessTransport } from '../rpc/call/in-process.ts';
import type { SessionSource } from '../rpc/session/session-port.ts';
import type { ExitReason } from './exit-codes.ts';

/** A started member, as `startServer` returns it. Pass it to `connect` for an in-process client. */
export interface RunningServer {
  /** The URLs on which the member serves clients, with the actual port where port 0 was configured. */
  readonly clientUrls: readonly string[];
  /** The URLs on which the member listens for its peers. */
  readonly peerUrls: readonly string[];
  /** The URLs of `--listen-metrics-urls`, which serve only health probes and metrics. May be empty. */
  readonly metricsUrls: readonly string[];
  /** @internal Opens session streams (exactly-once writes) in this process, without gRPC. */
  readonly sessions: SessionSource;
  /** Calls any client service of the member in this process, without a socket. `connect(server)` uses it. */
  readonly inProcess: InProcessTransport;
  /** Resolves with the exit reason when the member has stopped, on request or after a failure. Never rejects. */
  readonly done: Promise<ExitReason>;
  /** Call it before `stop`, to move hundreds of SDK clients to the other members gradually. Takes at most 22 s. */
  moveClients?(): Promise<void>;
  /** Lets requests in flight finish, then closes the ports and the store. Idempotent. */
  stop(): Promise<void>;
}
