/** Serves and fetches cluster descriptions (cluster id and members) on the peer port, before the Raft node runs. */
import type { DescribeRequest, Hello } from '@quorate/proto/quorate/internal/peer.js';
import { systemClock } from '../lib/clock.js';
import type { EndpointUrl } from '../lib/endpoint-url.js';
import { messageOf } from '../lib/quorate-error.js';
import { fetchDescription, BootstrapPeerServer } from '../rpc/peer/describe.js';
import { decodeDescription, type Description, encodeDescription } from '../storage/codec/description.js';
import type { Certificates } from '../tls/certificates.js';
import type { WaitOptions } from './startup-wait.js';

/** The parts of a startup step that contacts peers. */
export interface PeerParts extends WaitOptions {
  /** Undefined if peer connections do not use TLS. */
  readonly certificates: Certificates | undefined;
}

/**
 * Serves `describe()` on the peer port while `work` runs. If it returns a string, the call fails with that message.
 * `onPeerHello` is called when a peer tries to open a Raft stream. Rejects with ListenError if an address is in use.
 */
export async function withDescriptionServer<T>(
  endpoints: readonly EndpointUrl[],
  { certificates, logger }: Omit<PeerParts, 'signal'>,
  describe: (request: DescribeRequest) => Description | string,
  work: () => Promise<T>,
  onPeerHello?: (hello: Hello) => void,
): Promise<T> {
  const parts = { certificates, logger, clock: systemClock };
  const encoded = (request: DescribeRequest): Buffer | string => {
    const reply = describe(request);
    return typeof reply === 'string' ? reply : encodeDescription(reply);
  };
  const server = new BootstrapPeerServer(encoded, parts, onPeerHello);
  await server.listen(endpoints);
  try {
    return await work();
  } finally {
    server.close();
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
