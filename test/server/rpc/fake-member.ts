/** A Member that returns the results that a test sets, and records its calls. */
import { QuorateError } from '../../../server/lib/quorate-error.js';
import { createDeferred } from '../../../server/lib/deferred.js';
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
  TxnReply,
} from '../../../server/member/member.js';
import type { Alarm } from '../../../server/state/model/command.js';
import type { MemberInfo } from '../../../server/state/model/result.js';

export interface Asked {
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
  readonly asked: Asked[] = [];
  isReady = true;
  isLearner = false;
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
  #listeners: ((isReady: boolean) => void)[] = [];

  readonly range = this.#answering('range', () => this.onRange);
  readonly rangeChunk = this.#answering('rangeChunk', () => ({ ...this.onRange, nextKey: undefined }));
  readonly put = this.#answering('put', () => this.onPut);
  readonly deleteRange = this.#answering('deleteRange', () => this.onDeleteRange);
  readonly txn = this.#answering('txn', () => this.onTxn);
  readonly members = this.#answering('members', () => this.onMembers);
  readonly changeMember = this.#answering('changeMember', () => this.onMembers);
  readonly alarms = (options?: RequestOptions) =>
    this.#answer('alarms', undefined, options, () => ({ header, alarms: this.onAlarms }));
  readonly changeAlarm = this.#answering('changeAlarm', () => ({ header, alarms: this.onAlarms }));
  readonly moveLeader = this.#answering('moveLeader', () => undefined);
  readonly hashKv = this.#answering('hashKv', () => this.onHash);
  readonly hash = (options?: RequestOptions) => this.#answer('hash', undefined, options, () => this.onHash);
  readonly status = () => this.#answer('status', undefined, undefined, () => this.onStatus);
  readonly compact = (command: unknown, physical: boolean, options?: RequestOptions) =>
    this.#answer('compact', { command, physical }, options, () => ({ header }));

  setReady(isReady: boolean): void {
    this.isReady = isReady;
    for (const listener of this.#listeners) listener(isReady);
  }

  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#listeners.push(listener);
  }

  /** The result of `defragment`, which the test settles. */
  readonly defragmenting = createDeferred<void>();
  defragment(): Promise<void> {
    return this.defragmenting.promise;
  }

  openBackup(): Promise<Backup> {
    return Promise.reject(new Error('it keeps nothing'));
  }

  #answering<Answer>(method: string, answer: () => Answer) {
    return (request: unknown, options?: RequestOptions) => this.#answer(method, request, options, answer);
  }

  async #answer<Answer>(method: string, request: unknown, options: RequestOptions | undefined, answer: () => Answer) {
    this.asked.push({ method, request, options });
    await Promise.race([this.hold, aborted(options?.signal)]);
    if (this.failure !== undefined) throw this.failure;
    return answer();
  }
}

function aborted(signal: AbortSignal | undefined): Promise<never> {
  return new Promise((_, reject) => {
    signal?.addEventListener('abort', () => reject(new QuorateError('CANCELED')));
  });
}
