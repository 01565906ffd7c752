import { checkOptions } from '../core/option-names.ts';
import type { Member as WireMember } from '../../proto/gen/etcd/cluster.ts';
import { formatId } from '../../common/format.ts';
import { addressOf } from '../../common/endpoints.ts';
import { invalid } from '../core/numbers.ts';
import { QuorateError } from '../core/quorate-error.ts';
import { ADMIN_CALL_OPTIONS, type AdminCallOptions, type AdminRpc } from './rpc.ts';
import { clusterService, maintenanceService } from './services.ts';
import { parseId } from './values.ts';

/** Time limit of the check whether an address leads to the leader. */
const PROBE_MS = 2_000;

/** A server of the cluster. */
export interface Member {
  /** 16 hexadecimal digits. */
  readonly id: string;
  /** Empty until the member has started for the first time. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** Cluster membership. Member lists are sorted by name, with unstarted members last. */
export class Members {
  readonly #rpc: AdminRpc;
  readonly #usesTls: boolean;
  readonly #endpoints: () => readonly string[];

  /** @internal Use `admin.members`. */
  constructor(rpc: AdminRpc, usesTls = false, endpoints = (): readonly string[] => []) {
    this.#rpc = rpc;
    this.#usesTls = usesTls;
    this.#endpoints = endpoints;
  }

  /** Lists the members. The default `consistency`, `serializable`, needs no leader but may be stale. */
  async list(
    options: AdminCallOptions & { readonly consistency?: 'linearizable' | 'serializable' } = {},
  ): Promise<readonly Member[]> {
    options ??= {};
    checkOptions('admin.members.list', options, { ...ADMIN_CALL_OPTIONS, consistency: true });
    const { consistency = 'serializable', ...call } = options;
    const linearizable = consistency === 'linearizable';
    if (!linearizable && consistency !== 'serializable') {
      throw invalid("consistency must be 'linearizable' or 'serializable'", consistency);
    }
    return toMembers(
      await this.#rpc.read(await clusterService(), 'memberList', { linearizable }, { ...call, signal: options.signal }),
    );
  }

  /**
   * Adds a member, which you start afterwards. A `learner` does not vote until it is promoted (default: false).
   *
   * @throws PEER_URL_EXISTS, TOO_MANY_LEARNERS, NOT_ENOUGH_STARTED or UNHEALTHY_CLUSTER.
   * @example
   * const { member } = await admin.members.add(['http://10.0.0.4:2380'], { learner: true });
   */
  async add(
    peerUrls: readonly string[],
    options: AdminCallOptions & { readonly learner?: boolean } = {},
  ): Promise<{ readonly member: Member; readonly members: readonly Member[] }> {
    checkOptions('admin.members.add', options, { ...ADMIN_CALL_OPTIONS, learner: true });
    const { learner: isLearner = false, ...call } = options;
    const request = { peerURLs: checkedUrls(peerUrls), isLearner };
    const result = await this.#rpc.write(await clusterService(), 'memberAdd', request, call);
    const { member } = result.response;
    if (member !== undefined) return { member: toMember(member), members: toMembers(result) };
    throw new QuorateError('UNRECOGNIZED', { detail: 'the response lacks the added member', outcome: 'applied' });
  }

  /** Removes a member permanently and returns the remaining members. Throws MEMBER_NOT_FOUND for an unknown ID. */
  async remove(id: string, options?: AdminCallOptions): Promise<readonly Member[]> {
    return toMembers(await this.#rpc.write(await clusterService(), 'memberRemove', { ID: parseId('id', id) }, options));
  }

  /** Replaces the peer URLs of a member and returns all members. Throws MEMBER_NOT_FOUND or PEER_URL_EXISTS. */
  async update(id: string, peerUrls: readonly string[], options?: AdminCallOptions): Promise<readonly Member[]> {
    const request = { ID: parseId('id', id), peerURLs: checkedUrls(peerUrls) };
    return toMembers(await this.#rpc.write(await clusterService(), 'memberUpdate', request, options));
  }

  /** Makes a learner a voter and returns all members. Throws LEARNER_NOT_READY if it does not catch up in time. */
  async promote(id: string, options?: AdminCallOptions): Promise<readonly Member[]> {
    const request = { ID: parseId('id', id) };
    return toMembers(await this.#rpc.write(await clusterService(), 'memberPromote', request, options));
  }

  /**
   * Transfers the leadership to a member. Returns false if that member was the leader already. The request goes to the
   * current leader at its advertised client URL or, if that is unreachable, at one of the client's endpoints.
   * `timeout` applies to each RPC.
   *
   * @throws NO_LEADER, BAD_TRANSFEREE if the member is not a voter, or TRANSFER_TIMEOUT.
   */
  async moveLeader(id: string, options: AdminCallOptions = {}): Promise<boolean> {
    const targetID = parseId('id', id);
    const { response, endpoint } = await this.#rpc.read(await maintenanceService(), 'status', {}, options);
    if (response.leader === 0n) throw new QuorateError('NO_LEADER', { member: endpoint });
    if (response.leader === targetID) return false;
    const leader = (await this.list(options)).find((member) => member.id === formatId(response.leader));
    const urls = leader?.clientUrls ?? [];
    // While TLS is being enabled, a member advertises both schemes.
    const matching = urls.filter((url) => /^https:/i.test(url) === this.#usesTls);
    const advertised = [...matching, ...urls].map(addressOf).find((found) => found !== undefined) ?? endpoint;
    const findLeader = async (candidate: string): Promise<string> => {
      const probe = { ...options, endpoint: candidate, timeout: Math.min(options.timeout ?? PROBE_MS, PROBE_MS) };
      const { header } = (await this.#rpc.read(await maintenanceService(), 'status', {}, probe)).response;
      const isLeader = header?.memberId === response.leader && header.clusterId === response.header?.clusterId;
      if (isLeader) return candidate;
      throw new QuorateError('NO_LEADER', { member: candidate });
    };
    const findAmongEndpoints = (): Promise<string> => {
      const endpoints = new Set([endpoint, ...this.#endpoints()]);
      return Promise.any([...endpoints].map(findLeader));
    };
    // The advertised address comes first, because an endpoint may be a load balancer.
    const address = await findLeader(advertised)
      .catch(findAmongEndpoints)
      .catch(() => advertised);
    await this.#rpc.write(await maintenanceService(), 'moveLeader', { targetID }, { ...options, endpoint: address });
    return true;
  }
}

function checkedUrls(urls: readonly string[]): string[] {
  if (Array.isArray(urls) && urls.length > 0 && urls.every((url) => typeof url === 'string')) return [...urls];
  throw invalid("peerUrls must be a non-empty array such as ['http://10.0.0.4:2380']", urls);
}

function toMembers({ response }: { readonly response: { readonly members: WireMember[] } }): readonly Member[] {
  const order = ({ name, id }: Member): string => `${name === '' ? '\uffff' : name} ${id}`;
  return response.members.map(toMember).toSorted((a, b) => (order(a) < order(b) ? -1 : 1));
}

function toMember({ ID, name, peerURLs, clientURLs, isLearner }: WireMember): Member {
  return { id: formatId(ID), name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}
