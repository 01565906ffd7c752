/** One keepalive stream to one member. It matches the responses to the renewals, and sets their deadline. */
import type { CallStatus } from '../../transport/transport.ts';
import { keepAliveMessage, readKeepAliveResponse, REBIND_ID, type Renewed } from '../../wire/lease-wire.ts';
import type { Failover, LinkOwner } from '../failover/failover.ts';
import type { Link } from '../failover/link.ts';
import type { KeptLease, Renewal } from './kept-lease.ts';

export interface RenewalHooks {
  onResponse(stream: RenewalStream, renewal: Renewal, response: Renewed): void;
  /** Called when the member requests a renewal of all bound leases, because the leader has changed. */
  onRebind(): void;
  /** Called when the stream has ended in a way that the member may have seen as a disconnect. */
  onBroken(stream: RenewalStream): void;
  /** Called when the link has closed. The hook must cancel it, now or later. */
  onClosed(stream: RenewalStream): void;
}

export class RenewalStream implements LinkOwner {
  readonly link: Link;
  readonly #failover: Failover<RenewalStream>;
  readonly #hooks: RenewalHooks;
  /** The renewals without a response. Members respond in this order, but a proxy need not. */
  readonly #pending: Renewal[] = [];
  /** The shortest response timeout since there was no pending renewal. */
  #timeoutMs = Infinity;

  constructor(link: Link, failover: Failover<RenewalStream>, hooks: RenewalHooks) {
    this.link = link;
    this.#failover = failover;
    this.#hooks = hooks;
  }

  /** The lease of the oldest renewal that has no response. */
  get oldestPending(): KeptLease | undefined {
    return this.#pending[0]?.lease;
  }

  send(renewal: Renewal): void {
    this.#pending.push(renewal);
    this.#timeoutMs = Math.min(this.#timeoutMs, renewal.lease.responseTimeoutMs);
    this.link.send(keepAliveMessage(renewal.lease.id, renewal.binding));
    this.#setDeadline();
  }

  /** A candidate that has nothing to renew waits for a heartbeat. */
  expectsReply(): boolean {
    return this.#pending.length > 0 || this !== this.#failover.current;
  }

  onMessage(bytes: Uint8Array): void {
    const response = readKeepAliveResponse(bytes);
    if (response.id === REBIND_ID) return this.#hooks.onRebind();
    const at = this.#pending.findIndex(({ lease }) => lease.id === response.id);
    if (at < 0) return;
    const renewal = (at === 0 ? this.#pending.shift() : this.#pending.splice(at, 1)[0]) as Renewal;
    if (this.#pending.length === 0) this.#timeoutMs = Infinity;
    this.#failover.resetBackoff(this.link);
    this.#hooks.onResponse(this, renewal, response);
    this.#setDeadline();
    this.link.markReady();
  }

  onStatus({ quorateCode }: CallStatus): void {
    // A member that ends the stream itself sends its error code, and reports no disconnect to the leader.
    if (quorateCode === undefined) this.#hooks.onBroken(this);
  }

  onClosed(): void {
    this.#hooks.onClosed(this);
  }

  #setDeadline(): void {
    this.link.expectBy((this.#pending[0]?.sent.now ?? Infinity) + this.#timeoutMs);
  }
}
