/**
 * Applies committed entries to the state machine, queues the resulting disk writes together with the applied index, and
 * resolves the proposals that wait for them. Also runs compactions in small steps.
 */
import { NewerReleaseError } from '../../lib/newer-release-error.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Entry, LogIndex } from '../../raft/types.ts';
import type { Event } from '../../state/model/result.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { AppliedPoint, LoadedMember } from '../../storage/member-store.ts';
import type { ProposalId } from '../codec/command-codec.ts';
import type { LoggedCommand } from '../codec/logged-command.ts';
import { decodeCommands } from '../codec/entry-batch.ts';
import type { Leases } from '../lease/leases.ts';
import { LIMITS } from '../limits.ts';
import type { NodeObserver } from '../node-deps.ts';
import type { NodeOptions } from '../options.ts';
import type { Proposals } from '../propose/proposals.ts';
import type { SaveQueue } from '../persist/save-queue.ts';
import type { StateListeners } from './state-listeners.ts';

export interface ApplierDeps {
  readonly raft: Raft;
  readonly saveQueue: SaveQueue;
  readonly proposals: Proposals;
  readonly loaded: Pick<LoadedMember, 'memberId' | 'boot'>;
  /** The highest feature level that this release supports. */
  readonly knownLevel: number;
  readonly leases: Pick<Leases, 'applied'>;
  /** Publishes the watch events of one revision, in order. */
  readonly publish: (events: readonly Event[]) => void;
  readonly changes: Pick<StateListeners, 'applied' | 'grantsChanged' | 'authChanged'>;
  readonly options: Pick<NodeOptions, 'deletionSliceKeys'>;
  readonly observer?: NodeObserver | undefined;
}

export class Applier {
  readonly #deps: ApplierDeps;
  #machine: StateMachine;
  #point: AppliedPoint;
  #lastIndex: LogIndex;
  #removedRevision: number;
  /** The index of the last entry whose deleted keys were collected in several slices. */
  #largeDeletionIndex: LogIndex = 0;
  /**
   * The decoded commands of a log entry that waits while the keys of its large deletion are collected. They are cached
   * because the state machine finds the collected keys by the identity of the command object.
   */
  #waiting: { readonly index: LogIndex; readonly commands: readonly LoggedCommand[] } | undefined;

  constructor(machine: StateMachine, point: AppliedPoint, deps: ApplierDeps) {
    this.#machine = machine;
    this.#point = point;
    this.#lastIndex = point.index;
    this.#deps = deps;
    this.#removedRevision = machine.removedRevision;
  }

  get machine(): StateMachine {
    return this.#machine;
  }
  /** The log position that the state machine reflects. */
  get point(): AppliedPoint {
    return this.#point;
  }
  /**
   * Index of the entry being applied, or of the last applied one. Unlike `point`, it already includes an entry while
   * that entry's proposal callback runs.
   */
  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }
  /** Compacted history up to this revision is deleted from disk, or its deletion is in the save queue. */
  get removedRevision(): number {
    return this.#removedRevision;
  }

  /** True from the first slice of a large deletion until the deletion is on disk. */
  get isDeletingMany(): boolean {
    return this.#deps.saveQueue.writtenPoint.index < this.#largeDeletionIndex;
  }

  /**
   * Applies entries in order. Stops early if the save queue is full or the keys of a large delete are still being
   * collected. The Raft core then returns the remaining entries again.
   */
  apply(entries: readonly Entry[]): void {
    const { raft, saveQueue } = this.#deps;
    const before = this.#point;
    for (const entry of entries) {
      const commands = this.#takeCommands(entry);
      const mustPrepare = this.#mustPrepare(commands);
      if (mustPrepare) this.#largeDeletionIndex = entry.index;
      if (mustPrepare || saveQueue.isFull) {
        this.#waiting = { index: entry.index, commands };
        break;
      }
      this.#lastIndex = entry.index;
      if (commands.length > 0) for (const logged of commands) this.#applyCommand(entry, logged);
      else this.#deps.proposals.entryApplied(entry.term, undefined, undefined);
      this.#point = pointAfter(entry, this.#point, this.#machine);
      saveQueue.endEntry(this.#machine.revision);
    }
    if (this.#point === before) return;
    saveQueue.addApplied(this.#point);
    raft.applied(this.#point.index);
  }

  /** Switches to `machine`, which was rebuilt from an installed snapshot. */
  replace(machine: StateMachine, point: Omit<AppliedPoint, 'revision' | 'level'>): void {
    this.#waiting = undefined;
    this.#machine = machine;
    this.#point = { ...point, revision: machine.revision, level: machine.level };
    this.#lastIndex = point.index;
    this.#removedRevision = machine.removedRevision;
  }

  /** Whether an MVCC compaction step can run now: there is work, and the next disk batch has room for more deletes. */
  get hasCompactionWork(): boolean {
    return this.#machine.hasCompactionWork && !this.#deps.saveQueue.hasEnoughMaintenance;
  }

  /** Removes a bounded number of compacted key versions. Returns whether another such step can run now. */
  compactSlice(): boolean {
    if (!this.hasCompactionWork) return false;
    const { writes } = this.#machine.compactionStep(LIMITS.compactionSliceKeys);
    this.#deps.saveQueue.addMaintenance(writes);
    this.#removedRevision = this.#machine.removedRevision;
    return this.hasCompactionWork;
  }

  #takeCommands({ index, data }: Entry): readonly LoggedCommand[] {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting?.index === index) return waiting.commands;
    return decodeCommands(data);
  }

  /**
   * Collects the next slice of the keys that a large deletion will remove, before the deletion is applied. Returns
   * whether more slices remain. Checking the first command is enough: an entry with several commands deletes nothing.
   */
  #mustPrepare(commands: readonly LoggedCommand[]): boolean {
    const command = commands[0]?.command;
    if (command === undefined || command.kind === 'put') return false;
    return this.#machine.prepareDeletion(command, this.#deps.options.deletionSliceKeys ?? LIMITS.deletionSliceKeys);
  }

  #applyCommand(entry: Entry, { id, command, stamp, caller }: LoggedCommand): void {
    if (command.kind === 'raiseLevel') checkLevel(command.level, this.#deps.knownLevel);
    const { observer } = this.#deps;
    observer?.applying();
    const applied = this.#machine.apply(command, entry.term, entry.index, stamp, caller);
    observer?.applied(command, applied, stamp);
    this.#deps.saveQueue.addWrites(applied.writes);
    for (const events of byRevision(applied.events)) this.#deps.publish(events);
    if (applied.grantNames !== undefined) this.#deps.changes.grantsChanged(applied.grantNames, applied.writes);
    if (command.kind === 'changeAuth') this.#deps.changes.authChanged();
    this.#deps.changes.applied(command, applied, { caller, stamp, index: entry.index });
    if (applied.isReplay !== true) this.#deps.leases.applied(entry.index, command, applied);
    this.#deps.proposals.entryApplied(entry.term, this.#ownSeq(id), applied);
  }

  /** Returns the proposal's sequence number if this member proposed it since its last restart. */
  #ownSeq(id: ProposalId): number | undefined {
    const { memberId, boot } = this.#deps.loaded;
    return id.member === memberId && id.boot === boot ? id.seq : undefined;
  }
}

/** Entries without a command, such as a new leader's no-op, also advance the applied position. */
export function pointAfter(entry: Entry, before: AppliedPoint, { revision, level }: StateMachine): AppliedPoint {
  const conf = entry.kind === 'conf' ? entry.conf : before.conf;
  return { index: entry.index, term: entry.term, conf, revision, level };
}

/** Throws if this release lacks the feature level `level`: it could misread later entries and diverge. */
export function checkLevel(level: number, knownLevel: number): void {
  if (level <= knownLevel) return;
  throw new NewerReleaseError(`the cluster uses feature level ${level}, this release knows ${knownLevel}`);
}

/** Groups events by revision. An entry that expires several leases creates one revision per lease. */
function byRevision(events: readonly Event[]): readonly (readonly Event[])[] {
  const main = events[0]?.revision.main;
  if (main === undefined) return [];
  if (events.at(-1)?.revision.main === main) return [events];
  const revisions: Event[][] = [];
  let current: Event[] = [];
  for (const event of events) {
    if (event.revision.main !== current[0]?.revision.main) {
      current = [];
      revisions.push(current);
    }
    current.push(event);
  }
  return revisions;
}
