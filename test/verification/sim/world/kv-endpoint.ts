/**
 * The key-value and admin API of a running member, as simulated clients call it. Requests and responses have latency. A
 * paused member handles requests when it resumes; a call to a dead member never settles. Every response is checked when
 * the member sends it.
 */
import type { Random } from '../../../../server/lib/random.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { KvMember } from '../../../../server/member/kv-member.ts';
import type {
  Admin,
  AlarmChange,
  AlarmsReply,
  DeleteRangeReply,
  Backup,
  HashReply,
  Header,
  ListedMember,
  Member,
  MemberChange,
  MemberStatus,
  PutReply,
  RangeChunkReply,
  RangeReply,
  RequestOptions,
  ServingState,
  TxnReply,
} from '../../../../server/member/member.ts';
import { MEMBER } from '../../../../server/state/model/caller.ts';
import type {
  CompactCommand,
  DeleteRangeCommand,
  PutCommand,
  RangeQuery,
  TxnCommand,
} from '../../../../server/state/model/command.ts';
import { isReadOnlyTxn, isSerializableTxn } from '../../../../server/state/read-only-txn.ts';
import type { MemberInfo } from '../../../../server/state/model/result.ts';
import { longTail } from '../../../../testing/virtual/draws.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import type { AnswerChecks } from '../checks/answers.ts';
import type { Trace } from './trace.ts';
import type { VirtualTime } from '../../../../testing/virtual/time.ts';

const CLIENT_LATENCY_MS = { from: 0.1, to: 2 } as const;
/** The calls that must always complete or fail, unlike a wait for a grant. */
const KV_CALLS: ReadonlySet<string> = new Set(['put', 'deleteRange', 'txn', 'range']);

export interface KvEndpointDeps {
  readonly id: bigint;
  readonly kv: KvMember;
  readonly process: SimProcess;
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly random: Random;
  readonly checks: AnswerChecks;
  /** Randomly decides whether a request or response is lost. */
  isLost(): boolean;
  /** Called just before a response is sent. The member may crash here. */
  beforeResponse(): void;
}

export interface Call<T> {
  readonly name: string;
  /** Whether the response must reflect everything that was committed when the call was made. */
  readonly isLinearizable: boolean;
  readonly make: (kv: KvMember, options: RequestOptions) => Promise<T>;
  /** Returns the header of the response, or undefined if this kind of response has none. */
  readonly headerOf: (response: T) => Header | undefined;
}

export class KvEndpoint implements Member, Admin {
  readonly admin: Admin = this;
  readonly #deps: KvEndpointDeps;
  readonly #pending = new Set<object>();

  constructor(deps: KvEndpointDeps) {
    this.#deps = deps;
  }

  /** The number of key-value requests that the member has received and has neither completed nor failed. */
  get pendingCalls(): number {
    return this.#pending.size;
  }

  put(command: PutCommand, options?: RequestOptions): Promise<PutReply> {
    return this.#call(options, {
      name: 'put',
      isLinearizable: true,
      make: (kv, local) => kv.put(command, local),
      headerOf: ({ header }) => header,
    });
  }

  deleteRange(command: DeleteRangeCommand, options?: RequestOptions): Promise<DeleteRangeReply> {
    return this.#call(options, {
      name: 'deleteRange',
      isLinearizable: true,
      make: (kv, local) => kv.deleteRange(command, local),
      headerOf: ({ header }) => header,
    });
  }

  txn(command: TxnCommand, options?: RequestOptions): Promise<TxnReply> {
    return this.#call(options, {
      name: 'txn',
      isLinearizable: !isReadOnlyTxn(command) || !isSerializableTxn(command),
      make: (kv, local) => kv.txn(command, local),
      headerOf: ({ header }) => header,
    });
  }

  range(query: RangeQuery, options?: RequestOptions): Promise<RangeReply> {
    return this.#call(options, {
      name: 'range',
      isLinearizable: !query.serializable,
      make: (kv, local) => kv.range(query, local),
      headerOf: ({ header }) => header,
    });
  }

  rangeChunk(query: RangeQuery, options?: RequestOptions): Promise<RangeChunkReply> {
    return this.#call(options, {
      name: 'rangeChunk',
      isLinearizable: !query.serializable,
      make: (kv, local) => kv.rangeChunk(query, local),
      headerOf: ({ header }) => header,
    });
  }

  compact(command: CompactCommand, physical: boolean, options?: RequestOptions): Promise<{ readonly header: Header }> {
    return this.#call(options, {
      name: 'compact',
      isLinearizable: true,
      make: (kv, local) => kv.compact(command, physical, local),
      headerOf: ({ header }) => header,
    });
  }

  members(linearizable: boolean, options?: RequestOptions): Promise<readonly (MemberInfo & { isLearner: boolean })[]> {
    return this.#call(options, {
      name: 'members',
      isLinearizable: linearizable,
      make: (kv, local) => kv.admin.members(linearizable, local),
      headerOf: () => undefined,
    });
  }

  changeMember(change: MemberChange, options?: RequestOptions): Promise<readonly ListedMember[]> {
    return this.#call(options, {
      name: 'changeMember',
      isLinearizable: true,
      make: (kv, local) => kv.admin.changeMember(change, local),
      headerOf: () => undefined,
    });
  }

  alarms(options?: RequestOptions): Promise<AlarmsReply> {
    return this.#call(options, {
      name: 'alarms',
      isLinearizable: true,
      make: (kv, local) => kv.admin.alarms(local),
      headerOf: ({ header }) => header,
    });
  }

  changeAlarm(change: AlarmChange, options?: RequestOptions): Promise<AlarmsReply> {
    return this.#call(options, {
      name: 'changeAlarm',
      isLinearizable: true,
      make: (kv, local) => kv.admin.changeAlarm(change, local),
      headerOf: ({ header }) => header,
    });
  }

  moveLeader(to: bigint, options?: RequestOptions): Promise<void> {
    return this.#call(options, {
      name: 'moveLeader',
      isLinearizable: false,
      make: (kv, local) => kv.admin.moveLeader(to, local),
      headerOf: () => undefined,
    });
  }

  status(): Promise<MemberStatus> {
    return this.#call(undefined, {
      name: 'status',
      isLinearizable: false,
      make: (kv) => kv.admin.status(),
      headerOf: ({ header }) => header,
    });
  }

  hashKv(revision: number, options?: RequestOptions): Promise<HashReply> {
    return this.#call(options, {
      name: 'hashKv',
      isLinearizable: false,
      make: (kv, local) => kv.admin.hashKv(revision, local),
      headerOf: ({ header }) => header,
    });
  }

  hash(options?: RequestOptions): Promise<HashReply> {
    return this.hashKv(0, options);
  }

  defragment(): Promise<void> {
    return this.#deps.kv.admin.defragment();
  }

  openBackup(options?: RequestOptions): Promise<Backup> {
    return this.#deps.kv.admin.openBackup(options);
  }

  get recoveryRevision(): number {
    return this.#deps.kv.recoveryRevision;
  }

  get isLearner(): boolean {
    return this.#deps.kv.isLearner;
  }

  get servingState(): ServingState {
    return this.#deps.kv.servingState;
  }

  onServingChange(listener: (state: ServingState) => void): void {
    this.#deps.kv.onServingChange(listener);
  }

  get isReady(): boolean {
    return this.#deps.kv.isReady;
  }

  get expectsLeader(): boolean {
    return this.#deps.kv.expectsLeader;
  }

  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#deps.kv.onReadyChange(listener);
  }

  /** Sends a call through the simulated network and checks its response. The lease and grant endpoints use it too. */
  call<T>(options: RequestOptions | undefined, call: Call<T>): Promise<T> {
    return this.#call(options, call);
  }

  #call<T>(options: RequestOptions | undefined, call: Call<T>): Promise<T> {
    const { process, kv, checks } = this.#deps;
    const floor = call.isLinearizable ? checks.floor : undefined;
    return new Promise<T>((resolve, reject) => {
      this.#transmit(() =>
        process.run(() => {
          if (KV_CALLS.has(call.name)) this.#pending.add(call);
          call.make(kv, this.#local(options)).then(
            (response) => this.#respond(call, response, floor, () => resolve(response)),
            (error: unknown) => this.#reject(call, error, () => reject(asError(error))),
          );
        }),
      );
    });
  }

  #respond<T>(call: Call<T>, response: T, floor: number | undefined, arrive: () => void): void {
    const { process, id, checks, trace } = this.#deps;
    this.#pending.delete(call);
    this.#deps.beforeResponse();
    if (process.isEnded) return;
    const header = call.headerOf(response);
    const revision = header?.revision ?? 0;
    trace.event(() => `m${id} answers ${call.name} at revision ${revision}`, Number(id), revision);
    if (header !== undefined) checks.answered(id, call.name, revision, floor);
    this.#transmit(arrive);
  }

  #reject<T>(call: Call<T>, error: unknown, arrive: () => void): void {
    const { process, id, trace } = this.#deps;
    this.#pending.delete(call);
    if (process.isEnded) return;
    const code = error instanceof QuorateError ? error.code : String(error);
    trace.event(() => `m${id} refuses ${call.name}: ${code}`, Number(id), code.length);
    this.#transmit(arrive);
  }

  #transmit(arrive: () => void): void {
    if (this.#deps.isLost()) return;
    this.#deps.time.after(longTail(this.#deps.random, CLIENT_LATENCY_MS.from, CLIENT_LATENCY_MS.to), arrive);
  }

  /**
   * Converts request options for use inside the member: the deadline goes from true time to the member's clock, and an
   * abort is delivered only while the process runs. A call without a user has all permissions.
   */
  #local({ deadline, signal, caller = MEMBER }: RequestOptions = {}): RequestOptions {
    const { process } = this.#deps;
    const local = new AbortController();
    if (signal?.aborted === true) local.abort();
    else signal?.addEventListener('abort', () => process.run(() => local.abort()), { once: true });
    return {
      caller,
      ...(deadline === undefined ? {} : { deadline: process.localMs(deadline) }),
      ...(signal === undefined ? {} : { signal: local.signal }),
    };
  }
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
