/**
 * The keepalive streams of a client: the main stream, its candidates during a failover, and a spare stream to a second
 * member. Leases with `releaseOnDisconnect` are bound to the main and the spare stream, so that the crash of one member
 * starts no grace period.
 */
import { optionalPauseMs } from '../../core/backoff.ts';
import { KEEP_ALIVE } from '../../wire/lease-wire.ts';
import { Failover } from '../failover/failover.ts';
import { codeOfEnd } from '../failover/link-end.ts';
import type { StreamOptions } from './member-stream.ts';
import { type RenewalHooks, RenewalStream } from './renewal-stream.ts';
import { warnOfRefusedLink } from '../refusal-warnings.ts';

/** After this many spare streams in a row have reached the main stream's member, the further tries back off. */
const SPARE_TRIES = 6;

export interface RenewalStreamsHooks extends RenewalHooks {
  onOpened(stream: RenewalStream): void;
  /** Called when `current` may have changed. */
  onChange(): void;
  /** See `FailoverHooks.delayMsMax`. */
  delayMsMax(hasLinks: boolean): number;
  /** See `Search.leaseDialAt`. */
  leaseDialAt(): number | undefined;
}

export class RenewalStreams {
  readonly #options: StreamOptions;
  readonly #main: Failover<RenewalStream>;
  readonly #spare: Failover<RenewalStream>;
  #spareTries = 0;
  #nextSpareAt = -Infinity;

  constructor(options: StreamOptions, hooks: RenewalStreamsHooks) {
    this.#options = options;
    this.#main = this.#createFailover(options, hooks, false);
    this.#spare = this.#createFailover(options, hooks, true);
  }

  /** The main stream and its candidates. */
  get main(): readonly RenewalStream[] {
    return this.#main.all;
  }

  get all(): readonly RenewalStream[] {
    return [...this.#main.all, ...this.#spare.all];
  }

  /** The streams to which leases are bound. */
  get current(): readonly RenewalStream[] {
    const [main, spare] = [this.#main.current, this.#spare.current];
    // The leader ignores the disconnect of a pair unless both streams have carried the newest renewal.
    const isSpareBehind = main?.link.state === 'serving' && spare?.link.state === 'overdue';
    return [main, isSpareBehind ? undefined : spare].filter((stream) => stream !== undefined);
  }

  start(): void {
    this.#main.start();
  }

  /** Opens or closes the spare stream. Idempotent. */
  setSpare(isWanted: boolean): void {
    if (!isWanted) this.#spare.stop();
    else if (this.#options.clock.now() >= this.#nextSpareAt) this.#spare.start();
  }

  stop(): void {
    for (const failover of [this.#main, this.#spare]) {
      failover.stop();
      failover.resetBackoff();
    }
  }

  #createFailover(options: StreamOptions, hooks: RenewalStreamsHooks, isSpare: boolean): Failover<RenewalStream> {
    const failover: Failover<RenewalStream> = new Failover(options, {
      method: KEEP_ALIVE,
      priority: isSpare ? 'optional' : 'keepalive',
      // The spare stream avoids the main stream's member. Either stream uses a connection with bulk data only as a stopgap.
      rank: (connection) => {
        const main = isSpare ? (this.#main.current ?? this.main[0])?.link : undefined;
        if (main !== undefined && (connection === main.connection || connection.memberId === (main.memberId ?? null)))
          return Infinity;
        if (!connection.hasBulk) return 0;
        return failover.all.some(({ link }) => link.state === 'congested') ? Infinity : 1;
      },
      create: (link) => new RenewalStream(link, failover, hooks),
      onOpened(stream) {
        hooks.onOpened(stream);
        // A stream with renewals is ready only after a response, so that it does not displace a renewal in flight.
        if (stream.oldestPending === undefined) stream.link.markReady();
      },
      onEnd({ oldestPending }, end) {
        warnOfRefusedLink(options, end);
        // The member ends the stream when it denies the renewal of one lease. The other leases continue.
        if (codeOfEnd(end) !== 'PERMISSION_DENIED' || oldestPending === undefined) return;
        failover.resetBackoff();
        oldestPending.lose();
      },
      onChange: () => {
        this.#separateSpare();
        hooks.onChange();
      },
      delayMsMax: (hasLinks) => hooks.delayMsMax(hasLinks),
      leaseDialAt: () => (isSpare ? undefined : hooks.leaseDialAt()),
    });
    return failover;
  }

  /** Replaces a spare stream that is not known to reach another member than the main stream. */
  #separateSpare(): void {
    const main = this.#main.current?.link;
    const spare = this.#spare.current?.link;
    if (main?.state !== 'serving' || spare?.state !== 'serving') return;
    if (spare.memberId !== undefined && spare.memberId !== main.memberId && spare.connection !== main.connection) {
      this.#spareTries = 0;
      return;
    }
    this.#spareTries += 1;
    spare.fail({ kind: 'left', reason: 'the spare stream needs another member', code: 'UNAVAILABLE' });
    if (this.#spareTries < SPARE_TRIES) return;
    this.#nextSpareAt = this.#options.clock.now() + optionalPauseMs(SPARE_TRIES);
    this.#spare.stop();
  }
}
