/** Resolves member names, IDs and client addresses. */
import type { Admin, Member, MemberReport } from '../../client/index.ts';
import { parseEndpoints } from '../../common/endpoints.ts';
import { formatDuration } from '../core/duration.ts';
import { Failure, usageError } from '../core/failure.ts';
import type { ClusterAccess } from './cluster.ts';

/**
 * Returns the IDs of the members that cannot vote. A new voter is a learner until it has caught up, which
 * the member list does not show. Returns an empty set without a diagnosis `report`, which etcd does not provide.
 */
export function nonVoterIds(report: MemberReport | undefined): ReadonlySet<string> {
  if (report === undefined) return new Set();
  const peers = report.peers.filter(({ isLearner }) => isLearner).map(({ id }) => id);
  return new Set(report.role === 'learner' ? [...peers, report.header.memberId] : peers);
}

export const LEARNER_PROBLEM = 'a learner, which does not serve the member list';

/** Returns the error of a command that needs a voter, if all of its endpoints are learners. */
export function onlyLearnersFailure(addresses: readonly string[]): Failure {
  const problems = addresses.map((address) => `${address}: ${LEARNER_PROBLEM}`);
  return new Failure('unavailable', `no voter is reachable: ${problems.join('; ')}`, {
    hint: 'add a voter to --endpoints',
  });
}

/** Returns the `host:port` of each valid URL. Skips Unix sockets: on this machine, the path may be another server's. */
export function addressesOf(urls: readonly string[]): readonly string[] {
  return urls.flatMap((url) => {
    try {
      return parseEndpoints(url, usageError).addresses.filter((address) => !address.startsWith('unix://'));
    } catch {
      // Skip a URL that does not parse: a member can be configured to advertise an invalid one.
      return [];
    }
  });
}

/**
 * Returns the addresses at which to dial a member. While TLS is being enabled, it advertises both schemes, and only one
 * works with the command's settings. If no URL has that scheme, returns all, so that the error names the mismatch.
 */
export function addressesToDial({ clientUrls }: Member, { tls }: ClusterAccess['target']): readonly string[] {
  const matching = addressesOf(clientUrls.filter((url) => /^https:/i.test(url) === (tls !== undefined)));
  return matching.length > 0 ? matching : addressesOf(clientUrls);
}

/** Returns the configured endpoints and the client addresses that the members advertise. */
export async function allAddresses({ admin, target }: ClusterAccess): Promise<readonly string[]> {
  const members = await admin.members.list().catch(() => []);
  return [...new Set([...admin.endpoints, ...members.flatMap((member) => addressesToDial(member, target))])];
}

/**
 * Like `allAddresses`, for commands that need a response from every address. Omits an unreachable advertised address if
 * its member responds at a configured endpoint, as through a port that a container publishes.
 */
export async function requiredAddresses({ admin, target }: ClusterAccess): Promise<readonly string[]> {
  const given = admin.endpoints;
  const members = await admin.members.list().catch(() => []);
  const others = members
    .flatMap((member) => addressesToDial(member, target).map((address) => ({ id: member.id, address })))
    .filter(({ address }) => !given.includes(address));
  if (others.length === 0) return given;
  const idAt = (endpoint: string): Promise<string | undefined> =>
    admin.maintenance.status({ endpoint, timeout: target.memberTimeoutMs }).then(
      ({ header }) => header.memberId,
      () => undefined,
    );
  const reachedIds = await Promise.all(given.map(idAt));
  const required = await Promise.all(
    others.map(async ({ id, address }) => {
      if (!reachedIds.includes(id)) return [address];
      const isReachable = (await idAt(address)) !== undefined;
      return isReachable ? [address] : [];
    }),
  );
  return [...new Set([...given, ...required.flat()])];
}

/** Finds a member by ID or name. Throws Failure if none or several match. */
export function findMember(text: string, members: readonly Member[]): Member {
  const id = text.toLowerCase().replace(/^0x/, '').padStart(16, '0');
  const found = members.filter((member) => member.id === id || member.name === text);
  const [member] = found;
  if (found.length > 1)
    throw usageError(`${found.length} members are named ${JSON.stringify(text)}: use the member ID`);
  if (member !== undefined) return member;
  const hint = `members: ${members.map(memberLabel).join(', ')}`;
  throw new Failure('notFound', `there is no member ${JSON.stringify(text)}`, { hint });
}

export function memberLabel({ id, name }: Member): string {
  return name === '' ? id : `${name} (${id})`;
}

const INSPECT_TIMEOUT_MS = 1_000;

/** Builds the note for `--local` reads, which names the member that responded and warns if its data may be stale. */
export async function localReadNote(admin: Admin, member: string): Promise<string> {
  try {
    const seen = await admin.diagnosis.inspect({ endpoint: member, timeout: INSPECT_TIMEOUT_MS });
    const age =
      seen.leader === undefined ? `, which has had no leader for ${formatDuration(seen.leaderSilenceMs)}` : '';
    return `from ${seen.name === '' ? member : seen.name}${age}`;
  } catch {
    // The member's state is unknown, for example because etcd lacks the Diagnosis service.
    return `from ${member}, which may be stale`;
  }
}
