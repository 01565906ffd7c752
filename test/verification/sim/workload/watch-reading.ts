/**
 * The client side of one watch stream. It tracks pending requests and active watchers, and checks that every response
 * is consistent with them. Create responses must arrive in request order.
 */
import type { WatchRefusal } from '../../../../server/member/member.ts';
import type { WatchConnection, WatchTarget, SimWatchResponse, SimWatchOptions } from '../world/watch-deps.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';
import type { LongWatch } from './long-watch.ts';
import type { Tally } from './tally.ts';

const ALL_WATCHERS = -1n;

export interface WatchReadingArgs {
  /** The client's name. */
  readonly name: string;
  readonly deps: WorkloadDeps;
  readonly tally: Tally;
  readonly findings: Findings;
  readonly heard: () => void;
  /** Called when a watcher is canceled because its next revision was compacted. */
  readonly compacted: (watch: LongWatch, compactRevision: number) => void;
  /** Called when the stream breaks. */
  readonly broken: (why: string) => void;
}

/** A create request that has no response yet. */
interface Creation {
  /** The requested watch ID. With 0n, the member chooses one. */
  readonly id: bigint;
  readonly watch: LongWatch;
  /** The reason for which the request must be rejected. `mayBeRefused` is a reason for which it may be. */
  readonly mustBeRefused?: WatchRefusal | undefined;
  readonly mayBeRefused?: WatchRefusal | undefined;
}

export class WatchReading {
  readonly member: bigint;
  readonly endpoint: WatchTarget;
  lastHeardMs: number;
  /** The revision of the last progress response for the whole stream. */
  progressRevision = 0;
  readonly #args: WatchReadingArgs;
  readonly #connection: WatchConnection;
  readonly #creations: Creation[] = [];
  readonly #watches = new Map<bigint, LongWatch>();
  /**
   * IDs with an unconfirmed cancel request. If a watcher ends by itself first, the request may hit the ID's next user.
   */
  readonly #cancels = new Set<bigint>();
  /** The number of progress requests without a response. Some never get one. */
  #progressAsks = 0;

  constructor({ id, watches }: Target, streamOptions: SimWatchOptions, args: WatchReadingArgs) {
    this.member = id;
    this.endpoint = watches;
    this.#args = args;
    this.lastHeardMs = args.deps.clock.now();
    const listener = {
      onResponse: (response: SimWatchResponse) => this.#onResponse(response),
      onBroken: (why: string) => args.broken(why),
    };
    this.#connection = watches.open(listener, streamOptions);
  }

  get isReading(): boolean {
    return this.#connection.isReading;
  }
  set isReading(isReading: boolean) {
    if (isReading) this.lastHeardMs = this.#args.deps.clock.now();
    this.#connection.isReading = isReading;
  }
  get isAnswered(): boolean {
    return this.#creations.length === 0;
  }
  /** The IDs of the active watchers. */
  get ids(): readonly bigint[] {
    return [...this.#watches.keys()];
  }
  /**
   * The watchers that can safely be canceled. An ID with a pending create request may soon belong to another watcher.
   */
  get cancelable(): readonly (readonly [id: bigint, watch: LongWatch])[] {
    const isAskedFor = (id: bigint): boolean => this.#creations.some((creation) => creation.id === id);
    return [...this.#watches].filter(([id, watch]) => !watch.isCanceling && !isAskedFor(id));
  }

  // Requests

  create(watch: LongWatch, id: bigint): void {
    // The member may have assigned this ID to a watcher whose create response is still pending.
    const mayBeTaken = this.#watches.has(id) || this.#creations.some((creation) => [0n, id].includes(creation.id));
    this.#create({ id, watch, mayBeRefused: mayBeTaken && id !== 0n ? 'duplicateId' : undefined });
  }

  createWrongly(watch: LongWatch, id: bigint, mustBeRefused: WatchRefusal): void {
    this.#create({ id, watch, mustBeRefused });
  }

  cancel(id: bigint, watch: LongWatch): void {
    watch.isCanceling = true;
    this.#cancels.add(id);
    this.#connection.request({ kind: 'cancel', id });
  }

  /** Cancels a watch ID that does not exist. The member sends no response. */
  cancelNobody(): void {
    this.#connection.request({ kind: 'cancel', id: 1_000n });
  }

  requestProgress(): void {
    this.#progressAsks += 1;
    this.#connection.request({ kind: 'progress' });
  }

  /** Closes the stream. Its watches can be resumed on another stream. */
  close(): void {
    this.#connection.close();
    for (const { watch, mustBeRefused, mayBeRefused } of this.#creations) {
      watch.cut();
      if (mustBeRefused !== undefined || mayBeRefused !== undefined) watch.end();
    }
    for (const watch of this.#watches.values()) watch.cut();
  }

  #create(creation: Creation): void {
    const { watch, id } = creation;
    this.#creations.push(creation);
    this.#connection.request({ kind: 'create', spec: watch.begin(this.member), id });
  }

  // Responses

  #onResponse(response: SimWatchResponse): void {
    const { deps, tally, heard } = this.#args;
    this.lastHeardMs = deps.clock.now();
    if (response.kind === 'created' || response.kind === 'refused') this.#answered(response);
    else if (response.kind === 'progress' && response.watchId === ALL_WATCHERS) this.#onStreamProgress(response);
    else this.#onWatcherResponse(response);
    if (response.kind === 'events') tally.add('watch events', response.events.length);
    heard();
  }

  #answered(response: Extract<SimWatchResponse, { kind: 'created' | 'refused' }>): void {
    const creation = this.#creations.shift();
    if (creation === undefined) {
      this.#report(`${response.kind}, without a create request`);
      return;
    }
    const { watch, id, mustBeRefused, mayBeRefused } = creation;
    if (response.kind === 'refused') {
      watch.end();
      this.#args.tally.add('watches refused');
      if (response.reason !== (mustBeRefused ?? mayBeRefused))
        this.#report(`${watch.name} is refused: ${response.reason}`);
      return;
    }
    const { watchId } = response;
    if (mustBeRefused !== undefined) this.#report(`${watch.name} is created in spite of ${mustBeRefused}`);
    if (id !== 0n && watchId !== id) this.#report(`${watch.name} is created as ${watchId}, not as ${id}`);
    if (this.#watches.has(watchId)) this.#report(`${watch.name} is created as ${watchId}, which is taken`);
    this.#watches.set(watchId, watch);
    watch.take(response, this.#compactedRevision);
  }

  #onStreamProgress(response: Extract<SimWatchResponse, { kind: 'progress' }>): void {
    this.#progressAsks -= 1;
    if (this.#progressAsks < 0) this.#report('unrequested progress response');
    if (this.#watches.size === 0) this.#report('progress response on a stream without watchers');
    this.progressRevision = response.revision;
    this.#args.tally.add('watch progress answers');
    for (const watch of this.#watches.values()) watch.take(response, this.#compactedRevision);
  }

  #onWatcherResponse(response: Extract<SimWatchResponse, { kind: 'events' | 'progress' | 'canceled' }>): void {
    const { tally } = this.#args;
    const watch = this.#watches.get(response.watchId);
    if (watch === undefined) {
      this.#report(`${response.kind} for the unknown watch ID ${response.watchId}`);
      return;
    }
    watch.take(response, this.#compactedRevision);
    if (response.kind === 'progress') {
      tally.add('watch progress notifications');
      if (!watch.spec.progressNotify) this.#report(`${watch.name} got an unrequested progress notification`);
    }
    if (response.kind === 'events' && response.isFragment) tally.add('watch fragments');
    if (response.kind === 'canceled') this.#canceled(watch, response);
  }

  #canceled(watch: LongWatch, { watchId, compactRevision }: Extract<SimWatchResponse, { kind: 'canceled' }>): void {
    const { tally, compacted } = this.#args;
    this.#watches.delete(watchId);
    if (compactRevision > 0) compacted(watch, compactRevision);
    else if (this.#cancels.delete(watchId)) tally.add('watches canceled');
    else this.#report(`${watch.name} was canceled without a cancel request`);
  }

  get #compactedRevision(): number {
    return this.#args.deps.history().compactedRevision;
  }

  #report(complaint: string): void {
    const { findings, deps, name } = this.#args;
    const message = `${name} at m${this.member}: ${complaint}`;
    findings.add('watch', message);
    deps.trace(`violation: ${message}`);
  }
}
