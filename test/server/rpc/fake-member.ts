/** A Member that returns the results that a test sets, and records its calls. */
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import type {
  Admin,
  DeleteRangeReply,
  Backup,
  HashReply,
  Header,
  Member,
  MemberStatus,
  PutReply,
  RangeReply,
  RequestOptions,
  ServingState,
  TxnReply,
} from '../../../server/member/member.ts';
import type { Alarm } from '../../../server/state/model/command.ts';
import type { MemberInfo } from '../../../server/state/model/result.ts';

export interface RecordedCall {
  readonly method: string;
  readonly request: unknown;
  readonly options: RequestOptions | undefined;
}

/** A header whose values would be corrupted by a conversion to a double or to 32 bits. */
export const header: Header = {
  clusterId: 0xfedc_ba98_7654_3211n,
  memberId: 0x8000_0000_0000_0001n,
  revision: Number.MAX_SAFE_INTEGER,
  raftTerm: 5_000_000_000,
};

export class FakeMember implements Member, Admin {
  readonly admin: Admin = this;
  readonly calls: RecordedCall[] = [];
  isReady = true;
  servingState: ServingState = 'serving';
  isLearner = false;
  readonly recoveryRevision = 0;
  /** Awaited before every result, so that a test can keep calls pending. */
  hold: Promise<void> = Promise.resolve();
  failure: Error | undefined;
  onRange: RangeReply = { header, kvs: [], more: false, count: 0 };
  onPut: PutReply = { header, prevKv: undefined };
  onDeleteRange: DeleteRangeReply = { header, deleted: 0, prevKvs: [] };
  onTxn: TxnReply = { header, succeeded: true, results: [] };
  onHash: HashReply = { header, hash: 0xffff_ffff, compactRevision: -1, hashRevision: 7 };
  onMembers: readonly (MemberInfo & { isLearner: boolean })[] = [];
  onAlarms: readonly Alarm[] = [];
  onStatus: MemberStatus = {
    header,
    leader: 0xffff_ffff_ffff_ffffn,
    commitIndex: 12,
    appliedIndex: 11,
    isLearner: false,
    allocatedBytes: 4096,
    liveBytes: 1024,
    featureLevel: 0,
    alarms: [],
  };
  readonly #servingListeners: ((state: ServingState) => void)[] = [];
  #listeners: ((isReady: boolean) => void)[] = [];

  readonly range = this.#stub('range', () => this.onRange);
  readonly rangeChunk = this.#stub('rangeChunk', () => ({ ...this.onRange, nextKey: undefined }));
  readonly put = this.#stub('put', () => this.onPut);
  readonly deleteRange = this.#stub('deleteRange', () => this.onDeleteRange);
  readonly txn = this.#stub('txn', () => this.onTxn);
  readonly members = this.#stub('members', () => this.onMembers);
  readonly changeMember = this.#stub('changeMember', () => this.onMembers);
  readonly alarms = (options?: RequestOptions) =>
    this.#respond('alarms', undefined, options, () => ({ header, alarms: this.onAlarms }));
  readonly changeAlarm = this.#stub('changeAlarm', () => ({ header, alarms: this.onAlarms }));
  readonly moveLeader = this.#stub('moveLeader', () => undefined);
  readonly hashKv = this.#stub('hashKv', () => this.onHash);
  readonly hash = (options?: RequestOptions) => this.#respond('hash', undefined, options, () => this.onHash);
  readonly status = () => this.#respond('status', undefined, undefined, () => this.onStatus);
  readonly compact = (command: unknown, physical: boolean, options?: RequestOptions) =>
    this.#respond('compact', { command, physical }, options, () => ({ header }));

  get expectsLeader(): boolean {
    return this.isReady;
  }

  setServing(state: ServingState): void {
    this.servingState = state;
    for (const listener of this.#servingListeners) listener(state);
  }

  onServingChange(listener: (state: ServingState) => void): void {
    this.#servingListeners.push(listener);
  }

  setReady(isReady: boolean): void {
    this.isReady = isReady;
    this.setServing(isReady ? 'serving' : 'leaderless');
    for (const listener of this.#listeners) listener(isReady);
  }

  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#listeners.push(listener);
  }

  /** The result of `defragment`, which the test settles. */
  readonly defragmenting = Promise.withResolvers<void>();
  defragment(): Promise<void> {
    return this.defragmenting.promise;
  }

  openBackup(): Promise<Backup> {
    return Promise.reject(new Error('it keeps nothing'));
  }

  #stub<Result>(method: string, result: () => Result) {
    return (request: unknown, options?: RequestOptions) => this.#respond(method, request, options, result);
  }

  async #respond<Result>(method: string, request: unknown, options: RequestOptions | undefined, result: () => Result) {
    this.calls.push({ method, request, options });
    await Promise.race([this.hold, aborted(options?.signal)]);
    if (this.failure !== undefined) throw this.failure;
    return result();
  }
}

function aborted(signal: AbortSignal | undefined): Promise<never> {
  return new Promise((_, reject) => {
    signal?.addEventListener('abort', () => reject(new QuorateError('CANCELED')));
  });
}
