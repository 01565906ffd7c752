/**
 * The notices that the member owes the session's main stream. A member that has subscribed the stream to an event of a
 * lock request sends exactly one notice for it, so this table mirrors the member's, and shares its limit.
 */
import { QuorateError } from '../../core/quorate-error.ts';
import type { AwaitedEvent, Notice, PendingNotice } from '../../wire/grant-wire.ts';

export class GrantNotices {
  readonly #pending = new Map<string, PromiseWithResolvers<Notice | undefined>>();

  get size(): number {
    return this.#pending.size;
  }

  /** Records a subscription. Call it while its reply is decoded, because the notice can follow in the same frame. */
  expect(attempt: string, until: AwaitedEvent): PendingNotice {
    const key = until + attempt;
    const pending = this.#pending.get(key) ?? Promise.withResolvers();
    this.#pending.set(key, pending);
    return pending.promise;
  }

  receive(notice: Notice): void {
    const key = notice.until + notice.attempt;
    this.#pending.get(key)?.resolve(notice);
    this.#pending.delete(key);
  }

  /** Rejects all waits with CLOSED. */
  close(detail: string): void {
    for (const { promise, reject } of this.#pending.values()) {
      // A subscription outlives a wait that was canceled.
      promise.catch(() => undefined);
      reject(new QuorateError('CLOSED', { detail }));
    }
    this.#pending.clear();
  }

  streamLost(): void {
    for (const { resolve } of this.#pending.values()) resolve(undefined);
    this.#pending.clear();
  }
}
