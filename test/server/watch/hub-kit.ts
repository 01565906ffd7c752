/** A test rig for the watch hub: a state machine, its hub, and a minimal feeder that reads history from a list. */
import type { Command } from '../../../server/state/model/command.ts';
import type { Event, KeyValue } from '../../../server/state/model/result.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { WatchHub } from '../../../server/watch/watch-hub.ts';
import type { WatchLimits } from '../../../server/watch/watch-limits.ts';
import type { WatchSpec } from '../../../server/watch/watch-output.ts';
import type { WatchStream } from '../../../server/watch/watch-stream.ts';

export function spec(key: string, rest: Partial<WatchSpec> = {}): WatchSpec {
  return {
    key,
    rangeEnd: '',
    startRevision: 0,
    noPut: false,
    noDelete: false,
    prevKv: false,
    progressNotify: false,
    fragment: false,
    ...rest,
  };
}

export const silentReader = { readable: (): void => undefined, ended: (): void => undefined };

export class HubFixture {
  readonly machine = StateMachine.create({ members: [] });
  readonly hub: WatchHub;
  readonly events: Event[] = [];
  /** For each event, the key's version before the event's whole revision. */
  readonly #before = new Map<Event, KeyValue | undefined>();
  readonly #live = new Map<string, KeyValue>();

  constructor(limits: Partial<WatchLimits> = {}) {
    this.hub = new WatchHub({ revision: this.machine.revision, wake: () => undefined, limits });
  }

  open(): WatchStream {
    return this.hub.open(silentReader);
  }

  apply(command: Command): void {
    const events = this.applyUnseen(command);
    if (events.length > 0) this.hub.publish(events);
  }

  /** Applies a command without publishing its events, as if it were part of a snapshot that arrives later. */
  applyUnseen(command: Command): readonly Event[] {
    const { events } = this.machine.apply(command);
    for (const event of events) this.#before.set(event, this.#live.get(event.kv.key));
    for (const { type, kv } of events) {
      if (type === 'put') this.#live.set(kv.key, kv);
      else this.#live.delete(kv.key);
    }
    this.events.push(...events);
    return events;
  }

  /** Feeds one slice of history to lagging watchers, like WatchFeeder. Returns false if no watcher can take any. */
  feedOnce(sliceRevisions = 3): boolean {
    this.hub.cancelCompacted(this.machine.compactedRevision);
    const from = this.hub.nextBehind();
    if (from === undefined) return false;
    const audience = this.hub.audienceAt(from);
    if (this.hub.feedRecent(audience)) return true;
    const to = Math.min(from + sliceRevisions - 1, this.machine.revision);
    const events = this.events.flatMap((event) => {
      const { type, kv, revision } = event;
      const need = revision.main > to ? 'nothing' : audience.needOf(type, kv.key, revision.main);
      return need === 'nothing' ? [] : [this.#fromDisk(event, need === 'prevKv')];
    });
    this.hub.feed(audience, { events, to });
    return true;
  }

  /** Copies an event as a disk read would, with prevKv only if it was requested and is not compacted. */
  #fromDisk(event: Event, withPrevKv: boolean): Event {
    const isCreation = event.type === 'put' && event.kv.createRevision === event.revision.main;
    const isKept = event.revision.main - 1 >= this.machine.compactedRevision;
    const isShown = withPrevKv && isKept && !isCreation;
    return { ...event, prevKv: isShown ? this.#before.get(event) : undefined };
  }
}
