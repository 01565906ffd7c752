/** Serves and fetches cluster descriptions (cluster id and members) on the peer port, before the Raft node runs. */
import type { DescribeRequest, Hello } from '../../proto/gen/quorate/internal/peer.ts';
import { NO_DATA } from '../../common/member-findings.ts';
import { systemClock } from '../lib/clock.ts';
import type { EndpointUrl } from '../lib/endpoint-url.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { fetchDescription, BootstrapPeerServer } from '../rpc/peer/describe.ts';
import { decodeDescription, type Description, encodeDescription } from '../storage/codec/description.ts';
import type { Certificates } from '../tls/certificates.ts';
import type { WaitOptions } from './startup-wait.ts';

/** The parts of a startup step that contacts peers. */
export interface PeerDeps extends WaitOptions {
  /** Undefined if peer connections do not use TLS. */
  readonly certificates: Certificates | undefined;
}

/** Returns this member's description, or the message with which the call fails. */
type Describe = (request: DescribeRequest) => Description | string;

/** The peer port of a starting member. It must be closed before the peer transport listens. */
export class StartupPeerPort {
  readonly #refusal: string | undefined;
  #server: BootstrapPeerServer | undefined;

  /** `refusal` replaces the default reason with which the port refuses Raft streams. */
  constructor(refusal?: string) {
    this.#refusal = refusal;
  }

  /** `onPeerHello` is called when a peer tries to open a Raft stream. Rejects with ListenError if an address is in use. */
  async open(
    endpoints: readonly EndpointUrl[],
    { certificates, logger }: Omit<PeerDeps, 'signal'>,
    describe: Describe,
    onPeerHello?: (hello: Hello) => void,
  ): Promise<void> {
    this.close();
    const encoded = (request: DescribeRequest): Buffer | string => {
      const reply = describe(request);
      return typeof reply === 'string' ? reply : encodeDescription(reply);
    };
    const deps = { certificates, logger, clock: systemClock };
    const server = new BootstrapPeerServer(encoded, deps, onPeerHello, this.#refusal);
    await server.listen(endpoints);
    this.#server = server;
  }

  close(): void {
    this.#server?.close();
    this.#server = undefined;
  }
}

/** Keeps the peer port of a member without data open while `work` runs. */
export async function withDescriptionServer<T>(
  endpoints: readonly EndpointUrl[],
  deps: Omit<PeerDeps, 'signal'>,
  describe: Describe,
  work: () => Promise<T>,
  onPeerHello?: (hello: Hello) => void,
): Promise<T> {
  const port = new StartupPeerPort(NO_DATA);
  await port.open(endpoints, deps, describe, onPeerHello);
  try {
    return await work();
  } finally {
    port.close();
  }
}

/** Fetches a peer's description of its cluster from the first URL that responds, or returns the last error message. */
export async function fetchDescriptionFrom(
  peerUrls: readonly string[],
  certificates: Certificates | undefined,
  hasPendingRestore = false,
): Promise<Description | string> {
  let reason = 'has no address';
  for (const url of peerUrls) {
    try {
      return decodeDescription(await fetchDescription({ url, certificates }, hasPendingRestore));
    } catch (error) {
      reason = messageOf(error);
    }
  }
  return reason;
}
