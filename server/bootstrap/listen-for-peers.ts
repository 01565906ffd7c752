/**
 * A member that founded its cluster alone knows nobody whom it could ask whether its disk was lost. The members that joined it call it all
 * the time: on an empty disk it listens for them first.
 */
import type { ServerConfig } from '../config/config.js';
import { whileDescribing } from './cluster-info.js';
import type { Certificates } from '../tls/certificates.js';
import { type Patience, PatientWait } from './startup-wait.js';

export interface CallersParts extends Patience {
  readonly config: Pick<ServerConfig, 'clusterId' | 'memberId' | 'listenPeerUrls'>;
  readonly certificates: Certificates | undefined;
}

/** Members dial one that does not answer every 150 ms, and a busy one may be late. */
const LISTEN_MS = 800;

/** The peer URLs of the members that take this one for a member of their cluster. Undefined: nobody has called. */
export async function callersOf(parts: CallersParts): Promise<readonly string[] | undefined> {
  const { clusterId, memberId, listenPeerUrls } = parts.config;
  // Nobody can know a port that is chosen only now.
  if (listenPeerUrls.every(({ port }) => port === 0)) return undefined;
  const callers: string[] = [];
  let isCalled = false;
  await whileDescribing(
    listenPeerUrls,
    parts,
    () => ({ clusterId, members: [], founders: new Map() }),
    () => new PatientWait(LISTEN_MS, parts.signal).pause(),
    (hello) => {
      if (hello.clusterId !== clusterId && hello.to !== memberId) return;
      isCalled = true;
      callers.push(...hello.peerUrls);
    },
  );
  return isCalled ? [...new Set(callers)] : undefined;
}
