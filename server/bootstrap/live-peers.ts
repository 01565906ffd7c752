/** Whether other members of the cluster run while this one starts. */
import type { ServerConfig } from '../config/config.js';
import { descriptionAt, whileDescribing } from './cluster-info.js';
import type { Logger } from '../lib/logger.js';
import { memberName } from '../lib/member-name.js';
import { urlsOf } from '../membership/peers.js';
import type { MemberInfo, MemberRecord } from '../state/model/result.js';
import type { Description } from '../storage/codec/description.js';
import type { StoredIdentity } from '../storage/data-dir/identity.js';
import type { Certificates } from '../tls/certificates.js';
import { PatientWait } from './startup-wait.js';

export interface CompanyParts {
  readonly config: Pick<ServerConfig, 'listenPeerUrls' | 'initialCluster'>;
  readonly identity: StoredIdentity;
  readonly members: readonly MemberRecord[];
  readonly certificates: Certificates | undefined;
  readonly logger: Logger;
  /** Ends the question. */
  readonly signal: AbortSignal | undefined;
}

/** Members that start together find each other within that time. */
const ASK_MS = 3_000;
const RETRY_MS = 200;

/** The name of one that answers. Its own port is open meanwhile: of two that ask at the same time, both are answered. */
export async function companyOf(parts: CompanyParts): Promise<string | undefined> {
  const { config, identity, members, signal } = parts;
  const { clusterId, memberId, founders } = identity;
  const others = members.filter(({ id, isRemoved }) => id !== memberId && isRemoved !== true);
  if (others.length === 0) return undefined;
  const describe = (): Description => ({ clusterId, members, founders });
  return whileDescribing(config.listenPeerUrls, parts, describe, async () => {
    const wait = new PatientWait(RETRY_MS, signal);
    for (const endMs = performance.now() + ASK_MS; performance.now() < endMs; await wait.pause()) {
      const answers = await Promise.all(others.map((other) => isRunning(other, clusterId, parts)));
      const there = others[answers.indexOf(true)];
      if (there !== undefined) return there.name === '' ? memberName(there.id) : there.name;
    }
    return undefined;
  });
}

/** One that has lost its data, or belongs to another cluster by now, is no company. */
async function isRunning(
  member: MemberInfo,
  clusterId: bigint,
  { config, certificates }: CompanyParts,
): Promise<boolean> {
  for (const url of urlsOf(member, config.initialCluster)) {
    const description = await descriptionAt([url], certificates);
    if (typeof description !== 'string' && description.clusterId === clusterId && description.members.length > 0)
      return true;
  }
  return false;
}
