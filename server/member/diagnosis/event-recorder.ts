/** Records cluster events: notable applied commands, membership changes, peer outages, snapshots and new warnings. */
import { formatFinding } from '../../../common/member-findings.ts';
import type { Clock } from '../../lib/clock.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import type { Logger } from '../../lib/logger.ts';
import { messageOf } from '../../lib/quorate-error.ts';
import type { CommandOrigin } from '../../node/apply/state-listeners.ts';
import type { SlowLeader } from '../../node/health/slow-members.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { isLearner } from '../../raft/membership.ts';
import type { ConfState, LogIndex, NodeId } from '../../raft/types.ts';
import type { AlarmType, AuthChange, Command } from '../../state/model/command.ts';
import type { Applied, MemberInfo } from '../../state/model/result.ts';
import { PeriodicTask } from '../periodic-task.ts';
import type { CatchUp } from './catch-up.ts';
import type { ClusterEvents, EventOrigin } from './cluster-events.ts';
import type { Contact, Contacts } from './contacts.ts';
import { durationText, nameIn } from './format.ts';
import { revocationNames } from './lease-owners.ts';
import { lossCause } from './loss-cause.ts';
import { type LostHolder, LostLocks } from './lost-locks.ts';

export interface EventRecorderDeps {
  readonly node: Pick<
    RaftNode,
    'core' | 'health' | 'id' | 'leader' | 'machine' | 'onEvents' | 'onLeadershipChange' | 'stateListeners'
  >;
  readonly contacts: Contacts;
  readonly events: ClusterEvents;
  readonly catchUp: Pick<CatchUp, 'isLate'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly electionMs: number;
  readonly nameOf: (id: NodeId) => string;
  readonly warnings: () => readonly string[];
}

/** The leader's warning during an outage, which has its own kind of event. */
export const LEASES_WAITING = 'leases with an outage grace are past their TTL, and wait for their clients to return';

const CHECK_INTERVAL_MS = 500;
/** Minimum interval between `snapshot-failed` events for a peer, since each heartbeat retries the transfer. */
const FAILURE_MS = 60_000;

const ALARMS: Readonly<Record<AlarmType, Readonly<Record<'raise' | 'clear', string>>>> = {
  noSpace: { raise: 'is out of space: the cluster rejects writes that add data', clear: 'has space again' },
  corrupt: {
    raise: 'has corrupt data: the cluster rejects changes',
    clear: 'is no longer marked as corrupt',
  },
};

const SLOW_CAUSES: Readonly<Record<SlowLeader['cause'], string>> = {
  slowDisk: 'its disk syncs took',
  hungDisk: 'its disk did not respond for',
  eventLoop: 'its event loop was repeatedly blocked for',
};

const RECORDED_COMMANDS = [
  'grantAcquire',
  'grantRelease',
  'grantForce',
  'changeAuth',
  'changeAlarm',
  'changeMember',
  'leaseExpire',
  'leaseRevoke',
] as const;

const AUTH_CHANGES: Readonly<Record<AuthChange['kind'], string>> = {
  enable: 'authentication was enabled',
  disable: 'authentication was disabled',
  addUser: 'a user was added',
  setPassword: 'the password of a user was changed',
  deleteUser: 'a user was deleted',
  addRole: 'a role was added',
  deleteRole: 'a role was deleted',
  grantRole: 'a role was granted to a user',
  revokeRole: 'a role was revoked from a user',
  grantPermission: 'a permission was granted to a role',
  revokePermission: 'a permission was revoked from a role',
};

export class EventRecorder extends PeriodicTask {
  readonly #deps: EventRecorderDeps;
  readonly #expiry: MassExpiry;
  readonly #lostLocks: LostLocks;
  readonly #failures: LogThrottle;
  readonly #startedAt: number;
  readonly #lost = new Set<NodeId>();
  #members: readonly MemberInfo[];
  #conf: ConfState;
  /** The log entries of the membership changes that are applied but not recorded yet, by member ID. */
  readonly #memberOrigins = new Map<NodeId, EventOrigin>();
  /** The current warnings with their digits removed, so that a changing number does not count as a new warning. */
  #warned: readonly string[] = [];

  constructor(deps: EventRecorderDeps) {
    super(deps.clock, () => CHECK_INTERVAL_MS);
    const { node, clock, events } = deps;
    this.#deps = deps;
    this.#expiry = new MassExpiry(clock);
    this.#lostLocks = new LostLocks(deps);
    this.#failures = new LogThrottle(clock, FAILURE_MS);
    this.#startedAt = clock.now();
    this.#members = node.machine.members();
    this.#conf = node.core.conf;
    node.onLeadershipChange(({ members }) => this.#membersChanged(members));
    node.health.slowMembers.onTransfer(({ cause, delayMs, to }) => {
      const transfer = `${deps.nameOf(node.id)} started a leadership transfer to ${deps.nameOf(to)}`;
      events.add('leader-slow', `${transfer}, because ${SLOW_CAUSES[cause]} ${durationText(delayMs)}`);
    });
    node.onEvents(
      () => undefined,
      () => {
        events.add('snapshot-installed', `this member installed a snapshot at revision ${node.machine.revision}`);
        this.#membersChanged(node.machine.members(), true);
      },
    );
    node.stateListeners.onApplied(RECORDED_COMMANDS, (command, applied, origin) =>
      this.#applied(command, applied, origin),
    );
  }

  override stop(): void {
    super.stop();
    this.#lostLocks.flush();
  }

  snapshotSent(to: NodeId, index: LogIndex): void {
    const { events, nameOf } = this.#deps;
    events.add('snapshot-sent', `${nameOf(to)} was far behind and received a snapshot at index ${index}`);
  }

  snapshotFailed(to: NodeId, error: unknown): void {
    const name = this.#deps.nameOf(to);
    if (!this.#failures.isDue(name)) return;
    const reason = messageOf(error);
    this.#deps.events.add('snapshot-failed', `${name} is far behind, and sending it a snapshot failed: ${reason}`);
  }

  callbackStalled(holder: LostHolder): void {
    this.#lostLocks.add([holder], 'stalled', { logIndex: 0, user: '' });
  }

  protected check(): void {
    const { node, events } = this.#deps;
    for (const { id } of this.#members) if (id !== node.id) this.#checkPeer(id);
    const expired = this.#expiry.take();
    if (expired !== undefined) {
      events.add(
        'leases-expired',
        `${expired} leases expired within seconds, because their clients did not renew them`,
      );
    }
    this.#lostLocks.check();
    this.#checkWarnings();
  }

  #checkPeer(id: NodeId): void {
    const { node, contacts, clock, electionMs, events, nameOf } = this.#deps;
    const contact = contacts.of(id, id === node.leader);
    const silenceMs = contact.silenceMs ?? clock.now() - this.#startedAt;
    const isLost = silenceMs >= electionMs;
    if (isLost === this.#lost.has(id)) return;
    if (isLost) {
      this.#lost.add(id);
      events.add('peer-lost', `${nameOf(id)} ${absenceText(contact)}`);
    } else {
      this.#lost.delete(id);
      events.add('peer-found', `${nameOf(id)} is reachable again`);
    }
  }

  #checkWarnings(): void {
    const warnings = this.#deps.warnings();
    const patterns = warnings.map((warning) => warning.replace(/\d+/g, ''));
    warnings.forEach((warning, index) => {
      if (!this.#warned.includes(patterns[index] ?? ''))
        this.#deps.events.add(warning === LEASES_WAITING ? 'leases-waiting' : 'warning', warning);
    });
    this.#warned = patterns;
  }

  /** The changes in a snapshot are not recorded, because their time is unknown. */
  #membersChanged(members: readonly MemberInfo[], isFromSnapshot = false): void {
    const { node, contacts, events, catchUp } = this.#deps;
    const { conf } = node.core;
    if (members === this.#members && conf === this.#conf) return;
    const record = (id: NodeId, text: string): void => {
      const origin = this.#memberOrigins.get(id);
      if (!isFromSnapshot && !catchUp.isLate(origin?.logIndex ?? Infinity)) events.add('member-changed', text, origin);
    };
    // A joining member learns of all existing members at once. Do not report them as having just joined.
    if (this.#members.length === 0) this.#members = members;
    for (const former of this.#members) {
      if (members.some(({ id }) => id === former.id)) continue;
      record(former.id, formatFinding('member-removed', { name: nameIn(this.#members, former.id) }));
      contacts.forget(former.id);
      this.#lost.delete(former.id);
    }
    for (const member of members) {
      const former = this.#members.find(({ id }) => id === member.id);
      const change = describeMemberChange(nameIn(members, member.id), former, member, this.#conf, conf);
      if (change !== undefined) record(member.id, change);
    }
    this.#members = members;
    this.#conf = conf;
    this.#memberOrigins.clear();
  }

  #applied(command: Command, applied: Applied, source: CommandOrigin): void {
    const { caller, stamp, index: logIndex } = source;
    const { node, events, nameOf, catchUp } = this.#deps;
    const { outcome, writes, isReplay, lostGrants } = applied;
    if (!outcome.ok || isReplay === true) return;
    const isAcquire = command.kind === 'grantAcquire';
    if ((isAcquire || command.kind === 'grantRelease') && lostGrants === undefined) return;
    const origin = { logIndex, user: node.machine.auth.userOf(caller)?.name ?? '' };
    if (command.kind === 'changeMember') this.#memberOrigins.set(command.id, origin);
    if (catchUp.isLate(logIndex)) return;
    const revoked =
      command.kind === 'leaseRevoke' ? revocationNames(node.machine, command, applied, source) : undefined;
    if (revoked !== undefined) events.add('lease-revoked', 'a lease was revoked', { ...origin, names: revoked });
    const cause = lossCause(command, applied, stamp);
    if (cause !== undefined && lostGrants !== undefined)
      this.#lostLocks.add(lostGrants, isAcquire ? 'stolen' : cause, origin);
    if (command.kind === 'changeAuth' && writes.length > 0) {
      events.add('users-changed', AUTH_CHANGES[command.change.kind], { ...origin, names: namesIn(command.change) });
    } else if (command.kind === 'changeAlarm' && writes.length > 0) {
      const { member, type } = command.alarm;
      const kind = command.change === 'raise' ? 'alarm-raised' : 'alarm-cleared';
      events.add(kind, `${nameOf(member)} ${ALARMS[type][command.change]}`, origin);
    } else if (outcome.result.kind === 'leaseExpire') this.#expiry.expired(outcome.result.expired.length);
  }
}

function absenceText({ isConnected, silenceMs, problem }: Contact): string {
  const why = problem === undefined ? '' : `: ${problem}`;
  if (silenceMs === undefined) return `was not reached since this member started${why}`;
  return `has not ${isConnected ? 'responded' : 'been connected'} for ${durationText(silenceMs)}${why}`;
}

function describeMemberChange(
  name: string,
  former: MemberInfo | undefined,
  member: MemberInfo,
  before: ConfState,
  now: ConfState,
): string | undefined {
  const learns = isLearner(now, member.id);
  if (former === undefined) return formatFinding('member-joined', { name, isLearner: learns });
  if (isLearner(before, member.id) && !learns) return `${name} was promoted to a voter`;
  return former.peerUrls.join() === member.peerUrls.join()
    ? undefined
    : `${name} has new peer URLs: ${member.peerUrls.join(', ')}`;
}

/** Returns the user and role names in an auth change, JSON-quoted so that special characters are escaped. */
function namesIn(change: AuthChange): string {
  const names = [
    'name' in change ? change.name : undefined,
    'user' in change ? change.user : undefined,
    'role' in change ? change.role : undefined,
  ];
  return names.flatMap((name) => (name === undefined ? [] : JSON.stringify(name))).join(', ');
}

const MASS_EXPIRY_MIN = 10;
/** Leases that expire within this many milliseconds count toward the same mass expiry event. */
const TOGETHER_MS = 5_000;
const KNOWN_MS = 600_000;

/**
 * Detects many leases expiring together, which suggests a client or network outage. For KNOWN_MS after a report, only a
 * group at least twice as large is reported, so that routine mass expiry does not flood the event log.
 */
class MassExpiry {
  readonly #clock: Pick<Clock, 'now'>;
  #count = 0;
  #since = 0;
  #reportedCount = 0;
  #reportedAt = -Infinity;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  expired(leases: number): void {
    if (this.#count === 0) this.#since = this.#clock.now();
    this.#count += leases;
  }

  /** Returns the size of a group of expired leases once the group is complete, if it should be reported. */
  take(): number | undefined {
    const now = this.#clock.now();
    if (this.#count === 0 || now - this.#since < TOGETHER_MS) return undefined;
    const count = this.#count;
    this.#count = 0;
    const isKnown = now - this.#reportedAt < KNOWN_MS && count < 2 * this.#reportedCount;
    if (count < MASS_EXPIRY_MIN || isKnown) return undefined;
    this.#reportedCount = count;
    this.#reportedAt = now;
    return count;
  }
}
