/** A SessionMember that records its calls and lets a test complete them one by one. */
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import type { Consistency, RangeReply, RequestOptions } from '../../../server/member/member.ts';
import type {
  ClockReading,
  Leadership,
  SessionMember,
  WriteReply,
  SessionWriteRequest,
} from '../../../server/member/session-member.ts';
import type { LeaseGrantCommand, RangeQuery } from '../../../server/state/model/command.ts';
import type { SessionInfo } from '../../../server/state/model/result.ts';
import { header } from './fake-member.ts';

export const LEADERSHIP: Leadership = {
  leader: 2n,
  term: 5,
  members: [{ id: 2n, name: 'm2', peerUrls: [], clientUrls: ['http://two'] }],
};

interface RecordedWrite extends SessionWriteRequest {
  readonly options: RequestOptions | undefined;
  readonly answer: PromiseWithResolvers<WriteReply>;
  isAbandoned: boolean;
}

interface RecordedRead {
  readonly query: RangeQuery;
  readonly consistency: Consistency;
  readonly options: RequestOptions | undefined;
  readonly answer: PromiseWithResolvers<RangeReply>;
}

export class FakeSessions implements SessionMember {
  readonly clusterId = header.clusterId;
  readonly memberId = header.memberId;
  readonly revision = header.revision;
  readonly window = { replies: 1024, bytes: 1_048_576 };
  leadership = LEADERSHIP;
  time = (): ClockReading => ({ timeMs: 0, leadMs: 0 });
  connect = () => (): void => undefined;
  isConnected = (): boolean => false;
  readonly registered: string[] = [];
  readonly writes: RecordedWrite[] = [];
  readonly reads: RecordedRead[] = [];
  onRegister: () => Promise<SessionInfo> = async () => sessionInfo(7);
  onFind: (id: number) => Promise<SessionInfo | undefined> = async (id) => sessionInfo(id);
  readonly listeners = new Set<(leadership: Leadership) => void>();

  register(clientName: string): Promise<SessionInfo> {
    this.registered.push(clientName);
    return this.onRegister();
  }

  find(id: number): Promise<SessionInfo | undefined> {
    return this.onFind(id);
  }

  write(writing: SessionWriteRequest, options?: RequestOptions) {
    const recorded: RecordedWrite = {
      ...writing,
      options,
      answer: Promise.withResolvers<WriteReply>(),
      isAbandoned: false,
    };
    this.writes.push(recorded);
    return {
      answer: recorded.answer.promise,
      abandon: () => {
        recorded.isAbandoned = true;
        recorded.answer.reject(new QuorateError('CANCELED'));
      },
    };
  }

  needsNoOp(): boolean {
    return false;
  }

  grantCommand({ id, ttl }: { id: bigint; ttl: bigint }): LeaseGrantCommand {
    if (ttl > 100n) throw new QuorateError('LEASE_TTL_TOO_LARGE', `${ttl} s, at most 100`);
    return { kind: 'leaseGrant', id: id === 0n ? 77n : id, ttlMs: Number(ttl) * 1000 };
  }

  read(query: RangeQuery, consistency: Consistency, options?: RequestOptions): Promise<RangeReply> {
    const recorded = { query, consistency, options, answer: Promise.withResolvers<RangeReply>() };
    this.reads.push(recorded);
    return recorded.answer.promise;
  }

  onLeadershipChange(listener: (leadership: Leadership) => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** Completes every pending write with a put result. */
  answerWrites(): void {
    for (const { answer } of this.writes) answer.resolve({ kind: 'put', answer: { header, prevKv: undefined } });
  }
}

export function sessionInfo(id: number, rest: Partial<SessionInfo> = {}): SessionInfo {
  return { id, clientName: '', ttlMs: 300_000, settled: 0, applied: 0, contactMs: 0, user: 0, ...rest };
}
