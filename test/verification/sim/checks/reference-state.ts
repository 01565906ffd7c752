/**
 * The expected state after each committed entry. It comes from a separate state machine that applies the committed log
 * once, in order, with no disk, crash or snapshot. Every member's state at an index must equal it.
 */
import { decodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { commandsIn } from '../../../../server/node/codec/entry-batch.ts';
import type { ConfState, LogIndex, Term } from '../../../../server/raft/types.ts';
import type { AuthView } from '../../../../server/state/auth/auth-table.ts';
import type { Caller } from '../../../../server/state/model/caller.ts';
import type { Command, Stamp } from '../../../../server/state/model/command.ts';
import type { Applied, Event, MemberInfo } from '../../../../server/state/model/result.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { StateRebuild } from '../../../../server/state/state-rebuild.ts';
import type { MemberBootstrap } from '../../../../server/storage/open-member-store.ts';
import type { WatchHistory } from '../../checkers/watch-record.ts';
import type { Committed } from './committed.ts';
import type { Entries } from './entries.ts';
import type { Report } from './check-report.ts';
import { describeAlarms, hashOfAuth, hashOfGrants, hashOfLeases, hashOfSessions, StateHash } from './state-hash.ts';

const COMPACTION_KEYS = 1000;

export interface StatePoint {
  readonly revision: number;
  readonly compactedRevision: number;
  readonly hash: number;
  readonly leases: number;
  readonly sessions: number;
  readonly grants: number;
  readonly auth: number;
  readonly alarms: string;
  /** The feature level. */
  readonly level: number;
  readonly conf: ConfState;
}

/** A committed command and its result on the reference state machine. */
export interface ReferenceEntry {
  readonly index: LogIndex;
  readonly term: Term;
  /** When a member first considered the entry committed, in true ms. */
  readonly atMs: number;
  readonly command: Command;
  /** The session ID and sequence number, if this is a session write. */
  readonly stamp: Stamp | undefined;
  readonly caller: Caller;
  readonly applied: Applied;
  /** The state after the command. */
  readonly machine: StateMachine;
}

export function describeMembers(machine: StateMachine): string {
  const texts = machine
    .memberRecords()
    .map(({ id, name, peerUrls, clientUrls }) => `m${id} ${name} ${peerUrls.join()} ${clientUrls.join()}`);
  return texts.join('; ');
}

export class ReferenceState {
  /** The cluster's initial revision, and the initial value of its other counters (nonzero after an older cluster). */
  readonly first: { readonly revision: number; readonly counted: number };
  readonly #committed: Committed;
  readonly #entries: Entries;
  readonly #report: Report;
  #machine: StateMachine;
  readonly #hash = new StateHash();
  /** The state after each log index. */
  readonly #points: StatePoint[];
  readonly #events: Event[] = [];
  readonly #followers: ((entry: ReferenceEntry) => void)[] = [];

  constructor(
    deps: { readonly committed: Committed; readonly entries: Entries; readonly report: Report },
    { conf, members, firstNumber = 1 }: MemberBootstrap,
  ) {
    this.#committed = deps.committed;
    this.#entries = deps.entries;
    this.#report = deps.report;
    this.#machine = StateMachine.create({ members });
    this.#points = [this.#point(conf)];
    this.first = { revision: firstNumber, counted: firstNumber === 1 ? 0 : firstNumber };
    if (firstNumber === 1) return;
    this.#machine = machineStartingAt(firstNumber, members);
    this.#points.push(this.#point(conf));
  }

  /** Registers a callback that receives every committed command once, in log order. */
  follow(follower: (entry: ReferenceEntry) => void): void {
    this.#followers.push(follower);
  }

  /** Applies all entries committed so far, calling the followers synchronously. */
  catchUp(): void {
    this.at(this.#committed.index);
  }

  /** The state after all entries committed so far. */
  get now(): StatePoint {
    return this.at(this.#committed.index);
  }

  /** The current member records as text, including removed members. */
  get members(): string {
    this.catchUp();
    return describeMembers(this.#machine);
  }

  /** The users and roles after all entries committed so far. */
  get auth(): AuthView {
    this.catchUp();
    return this.#machine.auth;
  }

  /** All events committed so far. */
  get history(): WatchHistory {
    const { compactedRevision } = this.now;
    return { events: this.#events, compactedRevision };
  }

  /** Returns the state after `index`, or after the last committed entry if `index` is beyond it. */
  at(index: LogIndex): StatePoint {
    while (this.#points.length <= Math.min(index, this.#committed.index)) this.#applyNext();
    const point = this.#points[Math.min(index, this.#points.length - 1)];
    if (point === undefined) throw new Error('the reference has no first point');
    return point;
  }

  #applyNext(): void {
    const index = this.#points.length;
    const before = this.at(index - 1);
    const entry = this.#entries.get({ index, term: this.#committed.termAt(index) ?? 0 });
    if (entry === undefined) {
      this.#report('commit-durable', `entry ${index} is committed and was never durable anywhere`);
      this.#points.push(before);
      return;
    }
    for (const data of entry.data.length > 0 ? commandsIn(entry.data) : []) {
      const { command, stamp, caller } = decodeCommand(data);
      const applied = this.#machine.apply(command, entry.term, index, stamp, caller);
      this.#hash.take(applied.events);
      const atMs = this.#committed.knownAtMs(index) ?? 0;
      const machine = this.#machine;
      const { term } = entry;
      for (const follower of this.#followers) follower({ index, term, atMs, command, stamp, caller, applied, machine });
      for (const event of applied.events) this.#events.push(event);
      this.#machine.compactionStep(COMPACTION_KEYS);
    }
    this.#points.push(this.#point(entry.kind === 'conf' ? entry.conf : before.conf));
  }

  #point(conf: ConfState): StatePoint {
    const { revision, compactedRevision, leases, sessions, grants, auth, alarms, level } = this.#machine;
    return {
      revision,
      compactedRevision,
      hash: this.#hash.value,
      leases: hashOfLeases(leases),
      sessions: hashOfSessions(sessions),
      grants: hashOfGrants(grants),
      auth: hashOfAuth(auth),
      alarms: describeAlarms(alarms),
      level,
      conf,
    };
  }
}

/** Returns the initial state of a cluster whose revisions, tokens and IDs continue from `number`. */
function machineStartingAt(number: number, members: readonly MemberInfo[]): StateMachine {
  const rebuild = new StateRebuild({ revision: number, compactedRevision: number, members, level: 0 });
  rebuild.addSessions([{ kind: 'sessionClock', clock: { timeMs: 0, lastId: number } }]);
  rebuild.addGrants([{ kind: 'grantClock', clock: { lastPlace: number, lastToken: number, changes: number } }]);
  return rebuild.finish();
}
