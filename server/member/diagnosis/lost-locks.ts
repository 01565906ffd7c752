/**
 * Reports the locks, permits and leaderships that ended without a release, as events and log lines. Losses beyond a
 * rate limit are only counted. Similar names share a limit, so a rare lock is named even during a storm of others.
 */
import { formatId } from '../../../common/format.ts';
import { isRestAlias } from '../../../common/lock-names.ts';
import { type ByteString, bytesFrom } from '../../lib/bytes.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import { groupOf } from '../../stats/lock-groups.ts';
import type { ClusterEvents, EventOrigin } from './cluster-events.ts';
import { durationText } from './format.ts';
import type { LossCause } from './loss-cause.ts';

export interface LostLocksDeps {
  readonly events: ClusterEvents;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
}

/** A steal is a `grant-forced` event with its own text. */
type Cause = LossCause | 'stolen' | 'stalled';

/** For a stalled job, partition or item, the name is that of the queue or set, and `subject` is its kind. */
export interface LostHolder extends Pick<GrantEntry, 'attempt' | 'names' | 'metadata' | 'token'> {
  readonly subject?: string;
  /** Absent or 0n if the holder has no lease, or if the lease is unknown. */
  readonly lease?: bigint;
  /** Names a part of a set, such as `partition 7`. */
  readonly item?: string;
}

const TEXTS: Readonly<Record<Cause, string>> = {
  expired: 'a lock or leadership ended, because its lease expired',
  revoked: 'a lock or leadership ended, because its lease was revoked',
  forced: 'an operator forcibly released a grant',
  stolen: 'a client stole a lock from its holder',
  stalled: 'a callback stalled, and its client aborted it',
};

/** The period of the rate limits, and the minimum interval between two summaries. */
const WINDOW_MS = 60_000;
/** The most losses with one cause that are named per period, among the locks whose names differ only in IDs. */
export const NAMED_PER_GROUP_MAX = 5;
/** The same limit for all locks, and then for the locks that share 1, 2 or more leading segments of their names. */
const NAMED_PER_PREFIX_MAX = [60, 50, 40, 30, 20, 10];
/** A summary waits this long for more losses. */
const SUMMARY_DELAY_MS = 5_000;
/** Longer names of locks and clients are cut for display. */
const NAME_LENGTH_MAX = 200;

/** The losses that were not named since the last summary. */
interface Omitted {
  count: number;
  readonly since: number;
  readonly logIndex: number;
  readonly example: ByteString;
}

export class LostLocks {
  readonly #deps: LostLocksDeps;
  /** The losses that were named in this period, by cause and prefix. The limits bound its size. */
  readonly #named = new Map<string, number>();
  #windowStart = -Infinity;
  #omitted: Omitted | undefined;
  #summarizedAt = -Infinity;

  constructor(deps: LostLocksDeps) {
    this.#deps = deps;
  }

  add(holders: readonly LostHolder[], cause: Cause, origin: EventOrigin): void {
    const now = this.#deps.clock.now();
    if (now - this.#windowStart >= WINDOW_MS) {
      this.#windowStart = now;
      this.#named.clear();
    }
    for (const holder of holders) {
      for (const name of holder.names) {
        if (isRestAlias(name, holder)) continue;
        if (this.#admit(cause, name)) this.#report(name, holder, cause, origin);
        else (this.#omitted ??= { count: 0, since: now, logIndex: origin.logIndex, example: name }).count += 1;
      }
    }
  }

  /** Reports the number of omitted losses if that is due. Call it periodically. */
  check(): void {
    const now = this.#deps.clock.now();
    if (now - (this.#omitted?.since ?? now) >= SUMMARY_DELAY_MS && now - this.#summarizedAt >= WINDOW_MS) this.flush();
  }

  /** Reports the number of omitted losses at once. */
  flush(): void {
    if (this.#omitted === undefined) return;
    const { events, clock, logger } = this.#deps;
    const { count, since, logIndex } = this.#omitted;
    const example = shown(this.#omitted.example);
    this.#omitted = undefined;
    this.#summarizedAt = clock.now();
    const what = count === 1 ? '1 more lock or leadership' : `${count} more locks or leaderships`;
    const text = `${what} ended without a release in the last ${durationText(clock.now() - since)}`;
    events.add('grants-lost', text, { names: `such as ${JSON.stringify(example)}`, logIndex });
    logger.warn('more locks lost', { count, example });
  }

  #admit(cause: Cause, name: ByteString): boolean {
    // One command can end very many locks, so the limit of all names is checked before any name is split.
    if ((this.#named.get(`${cause}0 `) ?? 0) >= (NAMED_PER_PREFIX_MAX[0] ?? 0)) return false;
    const group = groupOf(name);
    const limits = [
      ...group.map(
        (_, depth) =>
          [`${cause}${depth} ${group.slice(0, depth).join('/')}`, NAMED_PER_PREFIX_MAX[depth] ?? 0] as const,
      ),
      [`${cause}=${group.join('/')}`, NAMED_PER_GROUP_MAX] as const,
    ];
    if (limits.some(([key, max]) => (this.#named.get(key) ?? 0) >= max)) return false;
    for (const [key] of limits) this.#named.set(key, (this.#named.get(key) ?? 0) + 1);
    return true;
  }

  #report(lock: ByteString, holder: LostHolder, cause: Cause, origin: EventOrigin): void {
    const { metadata, token, lease = 0n, subject, item } = holder;
    const { events, logger } = this.#deps;
    const [name, client] = [shown(lock), shown(metadata)];
    const parts = [
      JSON.stringify(name),
      item,
      `token ${token}`,
      client && `client ${JSON.stringify(client)}`,
      lease !== 0n && `lease ${formatId(lease)}`,
    ];
    const names = parts.filter(Boolean).join(', ');
    const details = { ...origin, names, lock, client, subject, item };
    events.add(`grant-${cause === 'stolen' ? 'forced' : cause}`, TEXTS[cause], details);
    const extra = { ...(item !== undefined && { item }), ...(origin.user !== '' && { user: origin.user }) };
    logger.warn('lock lost', { lock: name, client, token, cause, ...extra });
  }
}

function shown(name: ByteString): string {
  const text = bytesFrom(name.slice(0, NAME_LENGTH_MAX)).toString();
  return name.length > NAME_LENGTH_MAX ? `${text}...` : text;
}
