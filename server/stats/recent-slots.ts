/** A sliding window of equally long time slots. When a new slot starts, the oldest is dropped. */
import type { Clock } from '../lib/clock.ts';

export interface RecentSlotsDeps<Content> {
  readonly clock: Pick<Clock, 'now'>;
  readonly slotMs: number;
  readonly slots: number;
  readonly make: () => Content;
}

interface Slot<Content> {
  readonly number: number;
  readonly content: Content;
}

export class RecentSlots<Content> {
  readonly #deps: RecentSlotsDeps<Content>;
  #slots: readonly Slot<Content>[] = [];

  constructor(deps: RecentSlotsDeps<Content>) {
    this.#deps = deps;
  }

  /** The data collected for the current period of `slotMs` milliseconds, created on first use. */
  get current(): Content {
    const number = this.#number;
    const last = this.#slots.at(-1);
    if (last?.number === number) return last.content;
    const content = this.#deps.make();
    this.#slots = [...this.#recent(number), { number, content }];
    return content;
  }

  /** The contents of the slots in the window, oldest first. Slots that were never used are omitted. */
  get all(): readonly Content[] {
    return this.#recent(this.#number).map(({ content }) => content);
  }

  get #number(): number {
    return Math.floor(this.#deps.clock.now() / this.#deps.slotMs);
  }

  #recent(now: number): readonly Slot<Content>[] {
    return this.#slots.filter(({ number }) => number > now - this.#deps.slots);
  }
}
