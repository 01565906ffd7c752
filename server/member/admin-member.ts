/** Serves administrative requests: membership, alarms, leadership transfer, status, hashes, defragmentation and backups. */
import type { Clock } from '../lib/clock.ts';
import { memberName } from '../lib/member-name.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import { LIMITS } from '../node/limits.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { isLearner, isVoter } from '../raft/membership.ts';
import type { MemberInfo } from '../state/model/result.ts';
import type { HashCursor } from '../state/mvcc/hash-cursor.ts';
import type { BackupReader, MemberStore } from '../storage/member-store.ts';
import { type MemoryBackupDeps, openMemoryBackup } from './backup/memory-backup.ts';
import {
  type Admin,
  type AlarmChange,
  type AlarmsReply,
  type Backup,
  type HashReply,
  LINEARIZABLE,
  type ListedMember,
  type MemberChange,
  type MemberStatus,
  type RequestOptions,
  SERIALIZABLE,
} from './member.ts';
import { unwrapCursor, type Requests, unwrapResult } from './requests.ts';

/** Default timeout of a Hash or HashKV request. It is long because the request reads the whole history. */
const HASH_MS_MAX = 3_600_000;
const PUBLISH_RETRY_MS = 500;

/** How long a backup waits for a quorum on a member that has long had no leader. */
const QUORUM_WAIT_MS_MIN = 500;

/** Each new client requests the status. Beyond this rate, requests share the last size of the data directory. */
const LISTINGS_PER_SECOND_MAX = 5;

export interface AdminMemberDeps extends MemoryBackupDeps {
  readonly store: MemberStore;
  readonly clock: Clock;
  readonly requests: Requests;
  /**
   * Resolves when peers report that this member was removed from the cluster. That report is needed because the leader
   * may never notify a removed member that its removal was committed.
   */
  readonly removed: Promise<void>;
}

export class AdminMember implements Admin {
  readonly #node: RaftNode;
  readonly #store: MemberStore;
  readonly #clock: Clock;
  readonly #requests: Requests;
  readonly #removed: Promise<void>;
  readonly #openMemoryBackup: () => Promise<BackupReader>;
  #defragmenting: Promise<void> | undefined;
  #hashing = 0;
  #listings: { readonly since: number; readonly count: number; readonly bytes: Promise<number> } | undefined;

  constructor({ node, store, clock, heap, requests, removed }: AdminMemberDeps) {
    this.#openMemoryBackup = () => openMemoryBackup({ node, clock, heap, store });
    this.#node = node;
    this.#store = store;
    this.#clock = clock;
    this.#requests = requests;
    this.#removed = removed;
  }

  /** The number of Hash and HashKV requests in progress. */
  get openHashes(): number {
    return this.#hashing;
  }

  members(linearizable: boolean, options?: RequestOptions): Promise<readonly ListedMember[]> {
    return this.#requests.read({ kind: 'anyUser' }, linearizable ? LINEARIZABLE : SERIALIZABLE, options, () =>
      this.#listed(),
    );
  }

  changeMember(change: MemberChange, options?: RequestOptions): Promise<readonly ListedMember[]> {
    const changed = this.#requests.propose({ kind: 'changeMember', ...change }, options, () => this.#listed());
    const { id } = this.#node;
    if (change.change !== 'remove' || change.id !== id) return changed;
    const left = this.#removed.then(() => this.#listed().filter((member) => member.id !== id));
    return Promise.race([changed, left]);
  }

  alarms(options?: RequestOptions): Promise<AlarmsReply> {
    return this.#requests.read({ kind: 'anyUser' }, LINEARIZABLE, options, () => this.#alarms());
  }

  async changeAlarm(change: AlarmChange, options?: RequestOptions): Promise<AlarmsReply> {
    const command = { kind: 'changeAlarm', ...change } as const;
    const { member, type } = change.alarm;
    if (change.change === 'clear') {
      const found = await this.#requests.read(command, LINEARIZABLE, options, () => this.#alarms());
      // Clearing an alarm that is not raised needs no log entry.
      if (!found.alarms.some((one) => one.member === member && one.type === type)) return { ...found, alarms: [] };
    }
    return this.#requests.propose(command, options, (applied) => ({
      header: this.#requests.header(applied.revision),
      alarms: unwrapResult(applied, 'changeAlarm').alarms,
    }));
  }

  #alarms(): AlarmsReply {
    return { header: this.#requests.header(), alarms: this.#node.machine.alarms.all() };
  }

  async moveLeader(to: bigint, options?: RequestOptions): Promise<void> {
    const node = this.#node;
    if (node.leader !== node.id) throw new QuorateError('NOT_LEADER');
    if (to === node.id) return;
    if (!isVoter(node.core.conf, to)) throw new QuorateError('BAD_TRANSFEREE', memberName(to));
    const moved = new Promise<void>((resolve) => {
      const forget = node.onLeadershipChange(({ leader }) => {
        if (leader === 0n || leader === node.id) return;
        forget();
        resolve();
      });
    });
    if (!node.transferLeadership(to)) throw new QuorateError('TRANSFER_TIMEOUT', 'another transfer is under way');
    await this.#requests.within(this.#requests.deadline(options), 'TRANSFER_TIMEOUT', moved);
  }

  #listed(): readonly ListedMember[] {
    const { conf } = this.#node.core;
    const isLearning = ({ id, willVote }: MemberInfo): boolean => willVote !== true && isLearner(conf, id);
    return this.#node.machine.members().map((member) => ({ ...member, isLearner: isLearning(member) }));
  }

  async status(): Promise<MemberStatus> {
    const { leader, commitIndex, appliedIndex } = this.#node.status();
    const deadline = this.#requests.deadline(undefined);
    const allocatedBytes = await this.#requests.within(deadline, 'TIMEOUT', this.#allocatedBytes());
    const { bytes: liveBytes, level: featureLevel } = this.#node.machine;
    const role = { leader, isLearner: isLearner(this.#node.core.conf, this.#node.id) };
    return { ...this.#alarms(), ...role, commitIndex, appliedIndex, allocatedBytes, liveBytes, featureLevel };
  }

  #allocatedBytes(): Promise<number> {
    const now = this.#clock.now();
    const recent = this.#listings !== undefined && now - this.#listings.since < 1_000 ? this.#listings : undefined;
    if (recent?.count === LISTINGS_PER_SECOND_MAX) return recent.bytes;
    const { since = now, count = 0 } = recent ?? {};
    this.#listings = { since, count: count + 1, bytes: this.#store.allocatedBytes() };
    return this.#listings.bytes;
  }

  async hashKv(revision: number, options?: RequestOptions): Promise<HashReply> {
    const cursor = unwrapCursor(this.#node.machine.openHash(revision));
    const deadline = options?.deadline ?? this.#clock.now() + HASH_MS_MAX;
    return this.#requests.within(deadline, 'TIMEOUT', this.#hash(cursor, options?.signal));
  }

  async #hash(cursor: HashCursor, signal: AbortSignal | undefined): Promise<HashReply> {
    const { machine } = this.#node;
    const header = this.#requests.header(machine.revision);
    const isCurrent = (): boolean => this.#node.machine === machine && this.#node.isServing;
    this.#hashing += 1;
    try {
      await this.#node.written();
      const records = await this.#store.scanRevisions(cursor.revision);
      try {
        for (;;) {
          const slice = await records.nextRevisions(LIMITS.rebuildSliceRecords);
          if (slice.length === 0 || !isCurrent()) break;
          signal?.throwIfAborted();
          for (const record of slice) cursor.add(record);
        }
      } finally {
        await records.close();
      }
      if (!isCurrent()) throw new QuorateError('LEADER_CHANGED', 'a snapshot replaced the state');
      const { compactedRevision, revision: hashRevision } = cursor;
      return { header, hash: cursor.result(), compactRevision: compactedRevision, hashRevision };
    } finally {
      this.#hashing -= 1;
      cursor.close();
    }
  }

  hash(options?: RequestOptions): Promise<HashReply> {
    return this.hashKv(0, options);
  }

  defragment(): Promise<void> {
    this.#defragmenting ??= this.#store.reclaim().finally(() => {
      this.#defragmenting = undefined;
      this.#listings = undefined;
    });
    return this.#defragmenting;
  }

  async openBackup(options?: RequestOptions): Promise<Backup> {
    // A member without a Raft configuration has no data yet, so its backup would silently be empty.
    if (this.#node.core.conf.voters.length === 0) throw new QuorateError('NO_LEADER', 'this member has no data yet');
    const isStale = !(await this.#catchUp(options));
    const isFromMemory = await this.#store.isDamaged();
    const reader = await (isFromMemory ? this.#openMemoryBackup() : this.#openDiskBackup());
    return { ...reader, header: this.#requests.header(reader.revision), isStale, isFromMemory };
  }

  async #openDiskBackup(): Promise<BackupReader> {
    // Flush first, so that the backup includes every write that this member has applied.
    await this.#node.written();
    return this.#store.openBackup();
  }

  /**
   * Waits until this member has applied every acknowledged write. Returns false if no quorum responds, because the
   * local state may then be all that is left. Throws if another member is known to have more data.
   */
  async #catchUp(options: RequestOptions | undefined): Promise<boolean> {
    const { id, core, freshness, health, requestTimeoutMs } = this.#node;
    const startedAt = this.#clock.now();
    // The time that an outage has already lasted counts toward the timeout.
    const deadline = startedAt + Math.max(QUORUM_WAIT_MS_MIN, requestTimeoutMs - health.serving.leaderlessMs);
    try {
      // The missing entries may enable authentication or revoke a role, so the read authorizes the caller again.
      return await this.#requests.read({ kind: 'administer' }, LINEARIZABLE, { ...options, deadline }, () => true);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'TIMEOUT') throw error;
    }
    if (freshness.confirmedAt >= startedAt || health.serving.state !== 'leaderless')
      throw new QuorateError('TIMEOUT', 'this member is still catching up: retry, or back up another member');
    if (!isVoter(core.conf, id))
      throw new QuorateError('NO_LEADER', 'this member has not finished joining: back up another member');
    this.#requests.assertAllowed({ kind: 'administer' }, options);
    return false;
  }

  /** Publishes this member's name and client URLs through the log. Retries until that succeeds or the node stops. */
  async publish(name: string, clientUrls: readonly string[]): Promise<void> {
    const { id } = this.#node;
    for (;;) {
      try {
        await this.#requests.propose({ kind: 'publishMember', id, name, clientUrls }, undefined, () => undefined);
        return;
      } catch (error) {
        if (!(error instanceof QuorateError) || error.code === 'STOPPED') return;
        await new Promise<void>((resolve) => this.#clock.setTimer(resolve, PUBLISH_RETRY_MS));
      }
    }
  }
}
