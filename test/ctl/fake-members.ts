/** Fake gRPC members that return the status, diagnosis and membership data that a test configures. */
import {
  type handleUnaryCall,
  Server,
  type ServerWritableStream,
  ServerCredentials,
  status as codes,
} from '@grpc/grpc-js';
import {
  ClusterService,
  type Member,
  type MemberAddRequest,
  type MemberAddResponse,
  type MemberRemoveRequest,
  type MemberRemoveResponse,
} from '../../proto/gen/etcd/cluster.ts';
import { KVService, RangeResponse } from '../../proto/gen/etcd/kv.ts';
import {
  HashKVResponse,
  MaintenanceService,
  SnapshotResponse,
  StatusResponse,
} from '../../proto/gen/etcd/maintenance.ts';
import {
  CoordinationService,
  GrantDescribeResponse,
  type GrantQueue,
} from '../../proto/gen/quorate/v1/coordination.ts';
import {
  ClusterEvent,
  DiagnosisService,
  LookResponse,
  MemberRole,
  PeerView,
  RenewalsResponse,
  StuckWork,
} from '../../proto/gen/quorate/v1/diagnosis.ts';
import { freePort } from '../harness/ports.ts';

export interface FakeMember {
  readonly id: bigint;
  readonly name: string;
  /** Overrides fields of a healthy member's `Look` response. */
  readonly look?: Parameters<typeof LookResponse.fromPartial>[0];
  /** Further overrides that apply from the second `Look` call on. */
  readonly later?: Parameters<typeof LookResponse.fromPartial>[0];
  readonly status?: Parameters<typeof StatusResponse.fromPartial>[0];
  readonly events?: readonly {
    readonly agoMs: number;
    readonly kind: string;
    readonly text: string;
    readonly names?: string;
  }[];
  /** The lock queues that this member reports. */
  readonly queues?: readonly Parameters<typeof GrantQueue.fromPartial>[0][];
  readonly stuck?: readonly Partial<StuckWork>[];
  readonly isLearner?: boolean;
  /** The member serves linearizable reads. */
  readonly isCurrent?: boolean;
  /** Client URLs that the member advertises before its real one. */
  readonly otherUrls?: readonly string[];
  /** The member advertises a port that refuses connections instead of its real one. */
  readonly isBehindNat?: boolean;
  /** The member's port refuses connections. */
  readonly isDown?: boolean;
  /** The member returns UNIMPLEMENTED for Quorate's own services. */
  readonly isEtcd?: boolean;
  /** The member fails the check of stuck work. */
  readonly failsWorkCheck?: boolean;
  /** Simulates a load balancer: this server is not in the member list, but responds with the ID of a member. */
  readonly isBalancer?: boolean;
}

const CLUSTER = 0xc1n;
const NEWCOMER = 0xddn;
const HOUR_MS = 3_600_000;
/**
 * Extra age for events. The doctor reads its clock before the response is built, and must not round down to the minute
 * before.
 */
const SLACK_MS = 30_000;

export class FakeMembers {
  readonly #servers: Server[] = [];
  readonly addresses: readonly string[];

  private constructor(servers: Server[], addresses: readonly string[]) {
    this.#servers = servers;
    this.addresses = addresses;
  }

  /** Starts the members. The first is the leader, unless overrides say otherwise. */
  static async start(fakes: readonly FakeMember[]): Promise<FakeMembers> {
    const members: Member[] = [];
    const servers = fakes.map((fake) => serverOf(fake, fakes, members));
    const addresses: string[] = [];
    for (const [place, server] of servers.entries()) {
      const {
        id,
        name,
        isLearner = false,
        isDown = false,
        isBalancer = false,
        isBehindNat = false,
        otherUrls = [],
      } = fakes[place] as FakeMember;
      // The kernel could give a closed ephemeral port to the next server.
      const port = await (isDown ? freePort() : bind(server));
      const address = `127.0.0.1:${port}`;
      addresses.push(address);
      const advertised = isBehindNat ? `127.0.0.1:${await freePort()}` : address;
      if (!isBalancer)
        members.push({ ID: id, name, peerURLs: [], clientURLs: [...otherUrls, `http://${advertised}`], isLearner });
    }
    return new FakeMembers(servers, addresses);
  }

  stop(): void {
    for (const server of this.#servers) server.forceShutdown();
  }
}

function bind(server: Server): Promise<number> {
  return new Promise((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
}

function serverOf(fake: FakeMember, fakes: readonly FakeMember[], members: Member[]): Server {
  const header = { clusterId: CLUSTER, memberId: fake.id, revision: 17n, raftTerm: 3n };
  const leader = fakes[0]?.id ?? 0n;
  const server = new Server();
  const answer = (response: () => unknown): handleUnaryCall<unknown, unknown> => {
    return (_call, done) => done(null, response());
  };
  const unknown: handleUnaryCall<unknown, unknown> = (_call, done) => done({ code: codes.UNIMPLEMENTED });
  const own = (response: () => unknown): handleUnaryCall<unknown, unknown> =>
    fake.isEtcd === true ? unknown : answer(response);
  let looks = 0;
  server.addService(DiagnosisService, {
    look: own(() => {
      looks += 1;
      return lookOf(looks > 1 ? { ...fake, look: { ...fake.look, ...fake.later } } : fake, fakes, header);
    }),
    events: own(() => ({ header, events: eventsOf(fake) })),
    stuck:
      fake.failsWorkCheck === true
        ? (((_call, done) => done({ code: codes.INTERNAL, details: 'the check failed' })) satisfies typeof unknown)
        : own(() => ({ work: (fake.stuck ?? []).map((one) => StuckWork.fromPartial(one)), more: false })),
    renewals: own(() => RenewalsResponse.fromPartial({ isLeader: fake.id === leader })),
  });
  if (fake.isCurrent === true)
    server.addService(KVService, { range: answer(() => RangeResponse.fromPartial({ header })) });
  server.addService(MaintenanceService, {
    moveLeader: fake.id === leader ? answer(() => ({ header })) : unknown,
    hashKv: answer(() => HashKVResponse.fromPartial({ header })),
    snapshot: (call: ServerWritableStream<unknown, SnapshotResponse>) => {
      call.write(SnapshotResponse.fromPartial({ blob: Buffer.from(fake.name) }));
      call.end();
    },
    status: answer(() =>
      StatusResponse.fromPartial({
        header,
        version: '3.5.30',
        dbSize: 20_480n,
        leader,
        raftIndex: 900n,
        raftTerm: 3n,
        raftAppliedIndex: 900n,
        ...fake.status,
      }),
    ),
  });
  const notOnLearner: handleUnaryCall<unknown, unknown> = (_call, done) =>
    done({ code: codes.FAILED_PRECONDITION, details: 'etcdserver: rpc not supported for learner' });
  const memberRemove: handleUnaryCall<MemberRemoveRequest, MemberRemoveResponse> = (call, done) => {
    const place = members.findIndex(({ ID }) => ID === call.request.ID);
    const [removed] = members.splice(place, 1);
    done(null, { header, members: [...members] });
    // A real member stops when it is removed.
    if (removed?.ID === fake.id) server.tryShutdown(() => undefined);
  };
  const memberAdd: handleUnaryCall<MemberAddRequest, MemberAddResponse> = (call, done) => {
    const member = { ...call.request, ID: NEWCOMER, name: '', clientURLs: [] };
    members.push(member);
    done(null, { header, member, members: [...members] });
  };
  server.addService(ClusterService, {
    memberList: fake.isLearner === true ? notOnLearner : answer(() => ({ header, members: [...members] })),
    memberRemove,
    memberAdd,
  });
  server.addService(CoordinationService, {
    describe: own(() => GrantDescribeResponse.fromPartial({ queues: [...(fake.queues ?? [])] })),
  });
  return server;
}

function lookOf(fake: FakeMember, fakes: readonly FakeMember[], header: LookResponse['header']): LookResponse {
  const [leader] = fakes;
  const isLeader = fake.id === leader?.id;
  const quick = { count: 600n, p50Ms: 1, p99Ms: 4, maxMs: 8 };
  return LookResponse.fromPartial({
    header,
    name: fake.name,
    version: '0.1.0',
    runtime: 'v20.15.0',
    engine: 'rocksdb',
    upMs: BigInt(5 * HOUR_MS),
    wallTimeMs: BigInt(Date.now()),
    role: isLeader ? MemberRole.LEADER : fake.isLearner === true ? MemberRole.LEARNER : MemberRole.FOLLOWER,
    leader: leader?.id ?? 0n,
    lastIndex: 900n,
    lastTerm: 3n,
    commitIndex: 900n,
    appliedIndex: 900n,
    syncs: quick,
    loopDelays: quick,
    dataBytes: 20_480n,
    diskFreeBytes: 60_000_000_000n,
    diskBytes: 100_000_000_000n,
    sessions: 3,
    peers: fakes
      .filter(({ id }) => id !== fake.id)
      .map(({ id, name, isDown = false }) =>
        PeerView.fromPartial({
          id,
          name,
          isConnected: !isDown,
          silenceMs: isDown ? 40_000n : 20n,
          matchIndex: isLeader ? 900n : 0n,
          roundTrips: isLeader ? quick : undefined,
        }),
      ),
    ...fake.look,
  });
}

function eventsOf({
  events = [{ agoMs: 4 * HOUR_MS, kind: 'leader-known', text: 'a leads in term 3' }],
}: FakeMember): ClusterEvent[] {
  return events.map(({ agoMs, ...event }, place) =>
    ClusterEvent.fromPartial({
      number: BigInt(place + 1),
      wallTimeMs: BigInt(Date.now() - agoMs - SLACK_MS),
      ...event,
    }),
  );
}
