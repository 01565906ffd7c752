/**
 * Applies committed entries to the state machine, hands its writes to the save lane together with the applied point,
 * tells whoever waits for a result, and runs compactions a slice at a time. It decides nothing.
 */
import { NewerReleaseError } from '../../lib/newer-release-error.js';
import type { Raft } from '../../raft/raft.js';
import type { Entry, LogIndex } from '../../raft/types.js';
import type { Event } from '../../state/model/result.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { AppliedPoint, LoadedMember } from '../../storage/member-store.js';
import { decodeCommand, type ProposalId } from '../codec/command-codec.js';
import type { LoggedCommand } from '../codec/logged-command.js';
import { commandsIn } from '../codec/entry-batch.js';
import type { Leases } from '../lease/leases.js';
import { LIMITS } from '../limits.js';
import type { NodeObserver } from '../observer.js';
import type { NodeOptions } from '../options.js';
import type { Proposals } from '../propose/proposals.js';
import type { SaveLane } from '../persist/save-queue.js';
import type { StateListeners } from './state-listeners.js';

export interface ApplierParts {
  readonly raft: Raft;
  readonly lane: SaveLane;
  readonly proposals: Proposals;
  readonly loaded: Pick<LoadedMember, 'memberId' | 'boot'>;
  /** The highest feature level that this release knows. */
  readonly knownLevel: number;
  /** Of every command that was applied, with its place in the log. */
  readonly leases: Pick<Leases, 'applied'>;
  /** Events of one revision, in order. */
  readonly publish: (events: readonly Event[]) => void;
  readonly changes: Pick<StateListeners, 'applied' | 'grantsChanged' | 'authChanged'>;
  readonly options: Pick<NodeOptions, 'deletionSliceKeys'>;
  readonly observer?: NodeObserver | undefined;
}

export class Applier {
  readonly #parts: ApplierParts;
  #machine: StateMachine;
  #point: AppliedPoint;
  #lastIndex: LogIndex;
  /** Up to which revision old history is gone from the disk. */
  #removedRevision: number;
  /** The decoded commands of the next entry, if it had to wait. The machine keeps a preparation by command object. */
  #waiting: { readonly index: LogIndex; readonly commands: readonly LoggedCommand[] } | undefined;

  constructor(machine: StateMachine, point: AppliedPoint, parts: ApplierParts) {
    this.#machine = machine;
    this.#point = point;
    this.#lastIndex = point.index;
    this.#parts = parts;
    this.#removedRevision = machine.removedRevision;
  }

  get machine(): StateMachine {
    return this.#machine;
  }
  /** What the machine stands for. */
  get point(): AppliedPoint {
    return this.#point;
  }
  /** Of the last entry that was begun: whoever is told of its result asks before the point has moved. */
  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }
  /** Old revisions that compactions up to here made unreachable are gone, or their removal is on its way to the disk. */
  get removedRevision(): number {
    return this.#removedRevision;
  }

  /** Stops early when the disk is behind and at a large deletion; the core hands out the rest again. */
  apply(entries: readonly Entry[]): void {
    const { raft, lane } = this.#parts;
    const before = this.#point;
    for (const entry of entries) {
      const commands = this.#takeCommands(entry);
      if (this.#mustPrepare(commands) || lane.isFull) {
        this.#waiting = { index: entry.index, commands };
        break;
      }
      this.#lastIndex = entry.index;
      if (commands.length > 0) for (const logged of commands) this.#applyCommand(entry, logged);
      else this.#parts.proposals.entryApplied(entry.term, undefined, undefined);
      this.#point = {
        index: entry.index,
        term: entry.term,
        // Taken over even where nothing changes: every kind of entry moves the applied point.
        conf: entry.kind === 'conf' ? entry.conf : this.#point.conf,
        revision: this.#machine.revision,
        level: this.#machine.level,
      };
      lane.endEntry(this.#machine.revision);
    }
    if (this.#point === before) return;
    lane.addApplied(this.#point);
    raft.applied(this.#point.index);
  }

  /** A snapshot became the state: `machine` was rebuilt from it. */
  replace(machine: StateMachine, point: Omit<AppliedPoint, 'revision' | 'level'>): void {
    this.#waiting = undefined;
    this.#machine = machine;
    this.#point = { ...point, revision: machine.revision, level: machine.level };
    this.#lastIndex = point.index;
    this.#removedRevision = machine.removedRevision;
  }

  /** Not while the next batch has enough of it. */
  get hasCompactionWork(): boolean {
    return this.#machine.hasCompactionWork && !this.#parts.lane.hasEnoughMaintenance;
  }

  /** One slice of the removal of old revisions. Whether there is more to do now. */
  compactSlice(): boolean {
    if (!this.hasCompactionWork) return false;
    const { writes } = this.#machine.compactionStep(LIMITS.compactionSliceKeys);
    this.#parts.lane.addMaintenance(writes);
    this.#removedRevision = this.#machine.removedRevision;
    return this.hasCompactionWork;
  }

  #takeCommands({ index, data }: Entry): readonly LoggedCommand[] {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting?.index === index) return waiting.commands;
    return data.length === 0 ? [] : commandsIn(data).map(decodeCommand);
  }

  /** Runs one slice if the entry deletes many keys, and returns whether more slices follow. Only puts share an entry. */
  #mustPrepare(commands: readonly LoggedCommand[]): boolean {
    const command = commands[0]?.command;
    if (command === undefined || command.kind === 'put') return false;
    return this.#machine.prepareDeletion(command, this.#parts.options.deletionSliceKeys ?? LIMITS.deletionSliceKeys);
  }

  #applyCommand(entry: Entry, { id, command, stamp, caller }: LoggedCommand): void {
    if (command.kind === 'raiseLevel') this.#checkLevel(command.level);
    const { observer } = this.#parts;
    observer?.applying();
    const applied = this.#machine.apply(command, entry.term, entry.index, stamp, caller);
    observer?.applied(command, applied, stamp);
    this.#parts.lane.addWrites(applied.writes);
    for (const events of byRevision(applied.events)) this.#parts.publish(events);
    if (applied.grantNames !== undefined) this.#parts.changes.grantsChanged(applied.grantNames);
    if (command.kind === 'changeAuth') this.#parts.changes.authChanged();
    this.#parts.changes.applied(command, applied, caller);
    if (applied.isReplay !== true) this.#parts.leases.applied(entry.index, command, applied);
    this.#parts.proposals.entryApplied(entry.term, this.#ownSeq(id), applied);
  }

  /** This release may misread the entries that follow, and its state would differ from that of the other members. */
  #checkLevel(level: number): void {
    const { knownLevel } = this.#parts;
    if (level <= knownLevel) return;
    throw new NewerReleaseError(`the cluster uses feature level ${level}, this release knows ${knownLevel}`);
  }

  /** Of this life of this member only: nobody waits for what an earlier one proposed. */
  #ownSeq(id: ProposalId): number | undefined {
    const { memberId, boot } = this.#parts.loaded;
    return id.member === memberId && id.boot === boot ? id.seq : undefined;
  }
}

/** An entry that ends several leases makes a revision for each. */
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
