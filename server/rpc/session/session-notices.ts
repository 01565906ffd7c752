/** The subscriptions of one session stream to events of lock requests. Each ends with exactly one notice. */
import { GrantEvent } from '../../../proto/gen/quorate/v1/coordination.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { SHARE_WITH_ROOM, shareOf } from '../../lib/memory-budget.ts';
import type { GrantMember, NoticeReply } from '../../member/grant-member.ts';
import type { Caller } from '../../state/model/caller.ts';
import { awaitToWire } from '../coordination/grant-response.ts';
import { withGrantValues } from './grant-values.ts';
import type { Subscription } from './reply-content.ts';
import type { SessionReplies } from './session-replies.ts';

/** The most subscriptions and unsent notices of one stream. Further waits use long polls. */
const SUBSCRIPTIONS_MAX = 131_072;
/** The heap of a subscription with its listeners, or of its unsent notice, without the lock's name. */
const SUBSCRIPTION_BYTES = 2_048;
/** A subscription to waiters also listens to each lock of its request. */
const LISTENER_BYTES = 384;
/** The heap of a key to read, without its characters. */
const KEY_BYTES = 32;

const EVENTS = { granted: GrantEvent.GRANTED, wanted: GrantEvent.WANTED, lost: GrantEvent.LOST } as const;
const noop = (): void => undefined;

export interface SessionNoticesDeps {
  readonly grants: Pick<GrantMember, 'subscribe' | 'nameCount' | 'values'>;
  readonly replies: Pick<SessionReplies, 'add'>;
  readonly heap: HeapAccount;
  readonly caller: Caller;
}

export class SessionNotices {
  readonly #deps: SessionNoticesDeps;
  /** The function that cancels each subscription, by event and request ID. */
  readonly #cancels = new Map<string, () => void>();
  #count = 0;
  #bytes = 0;

  constructor(deps: SessionNoticesDeps) {
    this.#deps = deps;
  }

  /** Subscribes the stream, unless it already is. The reply that announces the notice must be queued first. */
  subscribe(request: Subscription): void {
    const { grants, heap, caller } = this.#deps;
    const key = request.until + request.attempt;
    if (this.#cancels.has(key)) return;
    const listeners = request.until === 'wanted' ? grants.nameCount(request.attempt) : 0;
    const keyBytes = request.keys.reduce((sum, read) => sum + KEY_BYTES + read.length, 0);
    const bytes = SUBSCRIPTION_BYTES + request.name.length + listeners * LISTENER_BYTES + keyBytes;
    // Long polls work too, so subscriptions stop well before they could raise the NOSPACE alarm.
    if (this.#count >= SUBSCRIPTIONS_MAX || shareOf(heap) > SHARE_WITH_ROOM || !heap.tryRetain(bytes))
      return this.#send(request, 'dropped', noop);
    this.#count += 1;
    this.#bytes += bytes;
    this.#cancels.set(key, noop);
    const cancel = grants.subscribe(request, caller, (reply) => {
      this.#cancels.delete(key);
      this.#send(request, reply, () => this.#release(bytes));
    });
    if (this.#cancels.has(key)) this.#cancels.set(key, cancel);
  }

  close(): void {
    for (const cancel of this.#cancels.values()) cancel();
    this.#cancels.clear();
    this.#deps.heap.dismiss(this.#bytes);
    this.#bytes = 0;
    this.#count = 0;
  }

  #release(bytes: number): void {
    // The stream can close while a frame's notices are being reported as written.
    if (this.#count === 0) return;
    this.#count -= 1;
    this.#bytes -= bytes;
    this.#deps.heap.dismiss(bytes);
  }

  #send({ attempt, until, keys }: Subscription, reply: NoticeReply, written: () => void): void {
    const { grants, caller, replies } = this.#deps;
    const state = typeof reply === 'string' ? undefined : awaitToWire(reply);
    const read = { attempt, keys: state === undefined ? [] : keys };
    const content = withGrantValues(grants, read, caller, (values) => {
      if (state !== undefined) state.values = values;
      return { $case: 'grantNotice', value: { attempt, event: EVENTS[until], state, lost: reply === 'lost' } };
    });
    replies.add({ number: 0, content, written });
  }
}
