/** Merges the event logs of the members into one history of the cluster, in which each event appears once. */
import type { ClusterEvent } from '../../client/index.ts';
import { parseFinding } from '../../common/member-findings.ts';
import { formatBytes } from '../output/text.ts';
import { isReachable, type MemberView } from './doctor/cluster-view.ts';
import { EVENTS_MAX } from './doctor/relay.ts';

export interface MergedEvent extends Omit<ClusterEvent, 'number'> {
  /** Unique in one result. It stays the same while the first of `members` runs. */
  readonly id: string;
  /** The members that observed the event. The time and the text are those of the first. */
  readonly members: readonly string[];
}

/** Members observe one event at most this far apart, unless a log index or a term identifies it. */
const SKEW_MS = 5_000;
/** Each member counts for a summary in its own periods, so its count and time can differ from those of the others. */
const SUMMARY_SKEW_MS = 30_000;
const SUMMARIES: ReadonlySet<string> = new Set(['grants-lost', 'leases-expired']);
/** For the kinds whose text includes the observer's own explanation: the start of that explanation. */
const EXPLANATIONS: Readonly<Record<string, RegExp>> = {
  'leader-lost': / is no longer the leader/,
  'peer-lost': / (?:has|was) not /,
};

type Merging = MergedEvent & { readonly members: string[] };

/** Returns the events of all members, oldest first. */
export function mergeEvents(members: readonly Pick<MemberView, 'name' | 'events'>[]): readonly MergedEvent[] {
  const observed = members
    .flatMap(({ name, events }) =>
      events.map(({ number, ...event }): Merging => {
        const text = event.text.replaceAll('this member', () => name);
        return { ...event, text, id: `${name} ${number}`, members: [name] };
      }),
    )
    .sort((a, b) => a.wallTimeMs - b.wallTimeMs);
  const bySubject = new Map<string, Merging[]>();
  return observed.filter((event) => {
    const [member = ''] = event.members;
    const subject = `${event.kind} ${subjectOf(event)}`;
    const earlier = bySubject.getOrInsert(subject, []);
    const original = earlier.find((one) => isSame(one, event) && !one.members.includes(member));
    if (original === undefined) earlier.push(event);
    else original.members.push(member);
    return original === undefined;
  });
}

function subjectOf({ kind, text }: MergedEvent): string {
  if (SUMMARIES.has(kind)) return '';
  const explanation = Object.hasOwn(EXPLANATIONS, kind) ? EXPLANATIONS[kind] : undefined;
  return explanation === undefined ? text : (text.split(explanation)[0] ?? text);
}

/** Compares two events with the same kind and subject. An event that no log entry caused has the log index 0. */
function isSame(first: MergedEvent, later: MergedEvent): boolean {
  const apartMs = later.wallTimeMs - first.wallTimeMs;
  const hasIndexes = first.logIndex > 0 && later.logIndex > 0;
  const isSameEntry = hasIndexes && first.logIndex === later.logIndex;
  if (SUMMARIES.has(first.kind)) return isSameEntry || apartMs <= SUMMARY_SKEW_MS;
  // The names are not compared, because members of two releases word them differently.
  if (hasIndexes) return isSameEntry && first.client === later.client && Buffer.compare(first.lock, later.lock) === 0;
  // The text names the term, which has one leader. A member that restarts learns of that leader much later.
  if (first.kind === 'leader-known') return true;
  return apartMs <= SKEW_MS && first.names === later.names;
}

/** Returns whether the leader failed. The event `leader-lost` also records a transfer of the leadership. */
export function isLeaderFailure({ kind, text }: Pick<ClusterEvent, 'kind' | 'text'>): boolean {
  return kind === 'leader-lost' && parseFinding('leader-transfer', text) === undefined;
}

/** Returns the text of an event, with the names that the user may see. */
export function eventText({ text, names, lock, client, item }: MergedEvent): string {
  if (names !== '') return `${text}: ${names}`;
  if (lock.length === 0) return text;
  const parts = [JSON.stringify(formatBytes(lock)), item, client && `client ${JSON.stringify(client)}`];
  return `${text}: ${parts.filter(Boolean).join(', ')}`;
}

/** Returns the reasons why events after `sinceMs`, a Unix time, may be missing from the merged history. */
export function eventGaps(members: readonly MemberView[], sinceMs: number): readonly string[] {
  const absent = members
    .filter(({ report }) => report === undefined)
    .map((member) => {
      const reason = isReachable(member) ? 'it runs etcd' : 'no response';
      return `The events of ${member.name} are missing: ${reason}.`;
    });
  const cut = members
    .filter(({ events }) => events.length >= EVENTS_MAX && (events[0]?.wallTimeMs ?? 0) > sinceMs)
    .map(({ name }) => `Only the newest ${EVENTS_MAX} events of ${name} are included.`);
  return [...absent, ...cut];
}
