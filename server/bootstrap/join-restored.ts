/** Joins the cluster that another member started from the backup that this member has restored too. */
import type { ServerConfig } from '../config/config.js';
import { FatalError } from '../host/exit-codes.js';
import { shareAddress } from '../lib/endpoint-url.js';
import { messageOf } from '../lib/quorate-error.js';
import type { Applicant } from '../membership/join-request.js';
import { fetchDescription, requestAdmission } from '../rpc/peer/describe.js';
import type { PeerTarget } from '../rpc/peer/peer-client.js';
import { decodeDescription, type Description } from '../storage/codec/description.js';
import type { FirstMember, IdentityFile } from '../storage/data-dir/identity.js';
import type { PeerParts } from './cluster-info.js';
import { type Joined, joinedAs } from './join.js';
import { StartupWait } from './startup-wait.js';

const RETRY_MS = 250;

/** Polls the first member until it has added this member. It never times out, because that member may start later. */
export async function joinRestoredCluster(
  { name, initialAdvertisePeerUrls }: ServerConfig,
  first: FirstMember,
  identityFile: IdentityFile,
  { certificates, logger, signal }: PeerParts,
): Promise<Joined> {
  const applicant = { name, peerUrls: initialAdvertisePeerUrls.map(({ url }) => url) };
  const wait = new StartupWait(RETRY_MS, signal);
  const identity = await identityFile.read();
  // No engine is open yet, so no lock keeps a restore or a second process out of the data directory.
  const assertUnchanged = async (): Promise<void> => {
    if ((await identityFile.read()) === identity) return;
    throw new FatalError('dataDirLocked', 'another process changed the data directory while this member was waiting');
  };
  for (;;) {
    const reasons: string[] = [];
    for (const url of first.peerUrls) {
      const outcome = await wait.orStopped(join({ url, certificates }, first, applicant).catch(messageOf));
      await assertUnchanged();
      if (typeof outcome !== 'string') return outcome;
      reasons.push(`${url}: ${outcome}`);
    }
    await wait.pause(() =>
      logger.warn('waiting for the first member of the restored cluster', { firstMember: first.name, reasons }),
    );
  }
}

/** Makes one attempt to join. Rejects with the reason why this member cannot join now. */
async function join(target: PeerTarget, { restoreId }: FirstMember, { name, peerUrls }: Applicant): Promise<Joined> {
  const describe = async (): Promise<Description> => {
    const description = decodeDescription(await fetchDescription(target));
    checkRestore(description, restoreId, { name, peerUrls });
    return description;
  };
  await describe();
  await requestAdmission(target, { name, peerUrls: [...peerUrls] });
  const joined = joinedAs(peerUrls, await describe());
  if (joined === undefined) throw new Error('has not added this member yet');
  return joined;
}

/** Throws unless the described cluster was restored from the same backup, and this member has not run in it. */
function checkRestore({ founders, members }: Description, restoreId: string, { name, peerUrls }: Applicant): void {
  if (![...founders.values()].includes(restoreId)) {
    throw new Error('was not restored from the same backup, with the same --initial-cluster and --bump-revision');
  }
  const started = members.filter((member) => member.isRemoved !== true && member.name !== '');
  // A cluster from an earlier restore of the same backup has the same restore ID. Only its member list differs.
  if (started.some((member) => member.name === name || shareAddress(member.peerUrls, peerUrls))) {
    throw new Error(
      'runs a cluster from an earlier restore, in which this member has run: restore that member too, or replace this member with an empty data directory',
    );
  }
}
