/** Tracks the leader that the members last reported, and emits `leaderChanged` events. */
import { addressOf } from '../../core/endpoints.js';
import type { MemberRotation } from '../../core/member-rotation.js';
import type { Leadership } from '../../wire/server-frames.js';
import type { CallerEvent } from '../caller.js';

export class KnownLeader {
  readonly #rotation: Pick<MemberRotation, 'learn' | 'prefer'>;
  readonly #onEvent: (event: CallerEvent) => void;
  #term = 0;
  #id = 0n;
  #address: string | undefined;

  constructor(rotation: Pick<MemberRotation, 'learn' | 'prefer'>, onEvent: (event: CallerEvent) => void) {
    this.#rotation = rotation;
    this.#onEvent = onEvent;
  }

  /** The address of the leader, or undefined if there is none or this client does not use its address. */
  get address(): string | undefined {
    return this.#address;
  }

  update({ leaderId, term, clientUrls, memberUrls }: Leadership): void {
    this.#rotation.learn(memberUrls.map(addressOf));
    this.#address = this.#rotation.prefer(clientUrls.map(addressOf));
    if (term < this.#term || (term === this.#term && leaderId === this.#id)) return;
    this.#term = term;
    this.#id = leaderId;
    this.#onEvent({ kind: 'leaderChanged', leader: this.#address ?? clientUrls[0], term });
  }
}
