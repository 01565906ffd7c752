/** How a member with an empty disk finds out who it is in a cluster that is there already. */
import type { ServerConfig } from '../config/config.js';
import { whileDescribing } from './cluster-info.js';
import { askAdmission, askDescription } from '../rpc/peer/describe.js';
import type { MemberRecord } from '../state/model/result.js';
import { decodeDescription, type Description } from '../storage/codec/description.js';
import type { MemberIdentity } from '../storage/data-dir/identity.js';
import type { Certificates } from '../tls/certificates.js';
import { type Patience, PatientWait, podAdvice } from './startup-wait.js';

export interface Joined {
  readonly identity: MemberIdentity;
  readonly members: readonly MemberRecord[];
}

type JoinConfig = Pick<
  ServerConfig,
  | 'name'
  | 'clusterId'
  | 'memberId'
  | 'listenPeerUrls'
  | 'initialCluster'
  | 'initialClusterState'
  | 'initialAdvertisePeerUrls'
  | 'joinsByItself'
  | 'laterPeerUrls'
>;

export interface JoinParts extends Patience {
  readonly certificates: Certificates | undefined;
}

const ADVICE = 'waiting to join: add this member with `etcdctl member add`';
const RETRY_MS = 500;

/**
 * Asks the members of `initial-cluster` until one of them knows a member with the peer URLs of this one: because it was added with
 * `etcdctl member add`, or has asked for that itself. Never gives up: they may be away, and the member may be added later. A founding member
 * resolves with undefined as soon as nobody knows a cluster any more. `callers`: where more members are.
 */
export async function joinCluster(
  config: JoinConfig,
  parts: JoinParts,
  callers: readonly string[] = [],
): Promise<Joined | undefined> {
  const { clusterId, joinsByItself, initialClusterState, listenPeerUrls } = config;
  // The founding members ask it whether it has data, and wait for its answer.
  const isAsked = joinsByItself && initialClusterState === 'existing';
  const untilIn = (): Promise<Joined | undefined> => untilLetIn(config, parts, callers);
  if (!isAsked) return untilIn();
  const nothing = { clusterId, members: [], founders: new Map() };
  return whileDescribing(listenPeerUrls, parts, () => nothing, untilIn);
}

async function untilLetIn(
  config: JoinConfig,
  { certificates, logger, signal }: JoinParts,
  callers: readonly string[],
): Promise<Joined | undefined> {
  const others = config.initialCluster.filter(({ id }) => id !== config.memberId);
  const named = [...others.flatMap(({ peerUrls }) => peerUrls), ...config.laterPeerUrls.map(({ url }) => url)];
  const urls = [...named, ...callers];
  const own = config.initialAdvertisePeerUrls.map(({ url }) => url);
  const described = async (url: string): Promise<Description> =>
    decodeDescription(await askDescription({ url, certificates }));
  const wait = new PatientWait(RETRY_MS, signal);
  for (;;) {
    const reasons: string[] = [];
    const heard: Description[] = [];
    for (const url of urls) {
      try {
        let description = await described(url);
        heard.push(description);
        // Nobody has founded a cluster there yet.
        if (description.members.length === 0) throw new Error('has no data yet');
        if (config.joinsByItself) {
          await askAdmission({ url, certificates }, { name: config.name, peerUrls: [...own] });
          // Only now it surely knows whether a member of this address has started before, and may have voted.
          description = await described(url);
        }
        const joined = joinedAs(own, description);
        if (joined !== undefined) return joined;
        reasons.push(
          `${url}: has no member at ${own.join()}, or one that has started before${awaitedText(description)}`,
        );
      } catch (error) {
        reasons.push(`${url}: ${error instanceof Error ? error.message : String(error)}`);
      }
    }
    // One that founded its cluster alone would not ask anybody again.
    const isAlone = others.length + heard.length === 0;
    if (config.initialClusterState === 'new' && !isAlone && isNobodyLeft(heard)) return undefined;
    const advice = podAdvice(config.joinsByItself && heard.length === 0, reasons);
    await wait.pause(() =>
      logger.warn(config.joinsByItself ? 'waiting to be let in' : ADVICE, { peerUrls: own, reasons, ...advice }),
    );
  }
}

/**
 * Whoever has told a founding member that its data was lost may have lost its own since. Then all must found the cluster anew together,
 * and each waits for the others to ask.
 */
export function isNobodyLeft(heard: readonly Description[]): boolean {
  return heard.every(({ members }) => members.length === 0);
}

/** One that has told its name has had a disk: without it the member must not speak under that id again. */
function awaitedIn({ members }: Description): readonly MemberRecord[] {
  return members.filter(({ name, isRemoved }) => isRemoved !== true && name === '');
}

/** This one may have been added with another address than it has. */
function awaitedText(description: Description): string {
  const urls = awaitedIn(description).flatMap(({ peerUrls }) => peerUrls);
  return urls.length === 0 ? '' : `; it awaits one at ${urls.join()}`;
}

function joinedAs(own: readonly string[], description: Description): Joined | undefined {
  const { clusterId, members } = description;
  const me = awaitedIn(description).find(({ peerUrls }) => peerUrls.some((url) => own.includes(url)));
  return me === undefined ? undefined : { identity: { clusterId, memberId: me.id }, members };
}
