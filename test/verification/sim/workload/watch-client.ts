/**
 * A simulated watch client with one stream at a time, to a random member, that carries several watchers. It creates and
 * cancels watchers, stalls, switches members, and resumes its watchers when a stream breaks.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { WatchRefusal, WatchSpec } from '../../../../server/member/member.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import { between, chance, pick, pickWeighted } from './draw.ts';
import type { Findings } from './findings.ts';
import type { Keys } from './keys.ts';
import { LongWatch } from './long-watch.ts';
import type { Sightings } from './sightings.ts';
import type { Tally } from './tally.ts';
import type { Act, WatchMix } from './watch-mix.ts';
import { WatchReading } from './watch-reading.ts';
import { drawSpec } from './watch-specs.ts';

/** The number of client-chosen watch IDs. It is small, so that IDs are reused. */
const CHOSEN_IDS = 3;
const NO_MEMBER_PAUSE_MS = 200;
const RECONNECT_PAUSE_MS = 300;
/** How often a client checks its stream after the faults have ended. */
const QUIET_PAUSE_MS = 100;

export interface WatchClientArgs {
  readonly name: string;
  readonly deps: WorkloadDeps;
  readonly random: Random;
  readonly mix: WatchMix;
  readonly clients: number;
  readonly historyDepth: number;
  readonly keys: Keys;
  readonly sightings: Sightings;
  readonly tally: Tally;
  readonly findings: Findings;
}

export class WatchClient {
  /** All watches that the client ever created. */
  readonly watches: LongWatch[] = [];
  readonly #args: WatchClientArgs;
  #reading: WatchReading | undefined;
  #isQuiet = false;
  #isOver = false;
  /** The members that are up after the faults have ended. */
  #targets: readonly Target[] | undefined;
  /** The member that the client last left, which it avoids when it reconnects. */
  #avoided: bigint | undefined;
  /** Numbers the stalls, so that only the timer of the latest stall resumes reading. */
  #stalls = 0;

  constructor(args: WatchClientArgs) {
    this.#args = args;
  }

  get positions(): readonly number[] {
    return this.#open.map(({ next }) => next).filter((next) => next > 0);
  }

  async run(): Promise<void> {
    const { random, mix } = this.#args;
    await this.#pause(random.below(mix.thinkMs + 1));
    while (!this.#isOver) {
      this.#checkStream();
      if (!this.#isQuiet) this.#act(pickWeighted(random, mix.acts).name);
      await this.#pause(this.#isQuiet ? QUIET_PAUSE_MS : between(random, 0, 2 * mix.thinkMs));
    }
  }

  /** Stops the random actions. From now on the client only reads, and reconnects if necessary. */
  quiet(): void {
    this.#isQuiet = true;
    this.#goOnReading();
  }

  /** Restricts the client to `targets`, and leaves its stream if that goes to another member. */
  settle(targets: readonly Target[]): void {
    this.#targets = targets;
    if (!targets.some(({ id }) => id === this.#reading?.member)) this.#leave();
  }

  /** Describes what the client is still waiting for, or returns undefined if it has caught up to `revision`. */
  lacks(revision: number): string | undefined {
    const { name, deps } = this.#args;
    const history = deps.history();
    const open = this.#open;
    const reading = this.#reading;
    if (reading === undefined) return open.length === 0 ? undefined : `${name} has no stream`;
    const { member } = reading;
    if (!reading.isAnswered) return `${name} has unanswered create requests on m${member}`;
    const ending = open.find(({ isCanceling }) => isCanceling);
    if (ending !== undefined) return `${ending.name} is not canceled on m${member}`;
    const late = open.find((watch) => !watch.hasAll(history, revision));
    if (late !== undefined)
      return `${late.name} on m${member} needs ${late.next}, and has not caught up to ${revision}`;
    // A member sends no progress response while a watcher's start revision is in the future.
    if (open.length === 0 || open.some((watch) => watch.startsAt > revision)) return undefined;
    if (reading.progressRevision >= revision) return undefined;
    reading.requestProgress();
    return `${name} has no progress response from m${member} for revision ${revision}`;
  }

  close(): void {
    this.#isOver = true;
    this.#leave();
  }

  // Actions

  #act(act: Act): void {
    const reading = this.#reading;
    if (reading === undefined) return;
    const { random, mix, tally } = this.#args;
    switch (act) {
      case 'create':
        if (this.#open.length < mix.watchersMax) this.#create(reading, this.#drawWatch());
        return;
      case 'cancel':
        this.#cancelOne(reading);
        return;
      case 'replace': {
        const id = this.#cancelOne(reading);
        if (id !== undefined && id !== 0n) this.#create(reading, this.#drawWatch(), id);
        return;
      }
      case 'askProgress':
        reading.requestProgress();
        return;
      case 'stall':
        tally.add('watch stalls');
        this.#stopReading(random.below(mix.stallMs));
        return;
      case 'move':
        tally.add('watch moves');
        this.#avoided = reading.member;
        this.#leave();
        return;
      case 'askWrongly':
        this.#askWrongly(reading);
    }
  }

  #create(reading: WatchReading, watch: LongWatch, id = this.#drawId()): void {
    this.watches.push(watch);
    reading.create(watch, id);
  }

  #cancelOne(reading: WatchReading): bigint | undefined {
    const { cancelable } = reading;
    if (cancelable.length === 0) return undefined;
    const [id, watch] = pick(this.#args.random, cancelable);
    reading.cancel(id, watch);
    return id;
  }

  #askWrongly(reading: WatchReading): void {
    const { random } = this.#args;
    const watch = this.#drawWatch();
    const wrongly = (spec: Partial<WatchSpec>, mustBeRefused: WatchRefusal): void => {
      const wrong = new LongWatch(watch.name, { ...watch.spec, ...spec }, true);
      this.watches.push(wrong);
      reading.createWrongly(wrong, this.#drawId(), mustBeRefused);
    };
    const way = random.below(4);
    if (way === 0) wrongly({ startRevision: -1 - random.below(5) }, 'negativeStart');
    else if (way === 1) wrongly({ key: 'k', rangeEnd: pick(random, ['k', 'a']) }, 'emptyRange');
    else if (way === 2) reading.cancelNobody();
    else this.#create(reading, watch, pick(random, [...reading.ids, 0n]));
  }

  #drawWatch(): LongWatch {
    const { name, random, mix, deps, tally, sightings } = this.#args;
    const { compactedRevision } = deps.history();
    const spec = drawSpec({ ...this.#args, compactedRevision });
    if (spec.startRevision > sightings.revision) tally.add('watches from the future');
    tally.add('watches');
    return new LongWatch(`${name}.${this.watches.length}`, spec, chance(random, mix.byEventsPercent));
  }

  #drawId(): bigint {
    const { random } = this.#args;
    return chance(random, 70) ? 0n : BigInt(1 + random.below(CHOSEN_IDS));
  }

  get #open(): readonly LongWatch[] {
    return this.watches.filter(({ isOver }) => !isOver);
  }

  // Stream management

  #checkStream(): void {
    if (this.#reading === undefined) {
      this.#connect();
      return;
    }
    if (this.#isQuiet ? this.#isThere(this.#reading) : !this.#isSilent(this.#reading)) return;
    this.#avoided = this.#reading.member;
    this.#leave();
  }

  #isSilent({ isReading, lastHeardMs }: WatchReading): boolean {
    const { deps, mix } = this.#args;
    return isReading && deps.clock.now() - lastHeardMs >= mix.timeoutMs;
  }

  /**
   * Returns whether the stream's member incarnation is still up. After the faults, silence alone is no reason to leave.
   */
  #isThere({ endpoint }: WatchReading): boolean {
    return (this.#targets ?? this.#args.deps.targets()).some(({ watches }) => watches === endpoint);
  }

  #connect(): void {
    const { name, deps, random, mix, tally, findings } = this.#args;
    const target = this.#target();
    if (this.#isOver || target === undefined) return;
    const isWire = chance(random, mix.wirePercent);
    const reading = new WatchReading(
      target,
      { ...mix.streamOptions, isWire },
      {
        name,
        deps,
        tally,
        findings,
        heard: () => {
          if (mix.readMs > 0 && !this.#isQuiet) this.#stopReading(mix.readMs);
        },
        compacted: (watch, compactRevision) => this.#compacted(reading, watch, compactRevision),
        broken: (why) => this.#broken(reading, why),
      },
    );
    this.#reading = reading;
    tally.add(isWire ? 'watch streams over the wire' : 'watch streams');
    for (const watch of this.#open) {
      if (watch.stretches > 0) tally.add('watches resumed');
      reading.create(watch, 0n);
    }
  }

  #target(): Target | undefined {
    const { deps, random } = this.#args;
    const targets = this.#targets ?? deps.targets();
    const others = targets.filter(({ id }) => id !== this.#avoided);
    const candidates = others.length > 0 ? others : targets;
    return candidates.length === 0 ? undefined : pick(random, candidates);
  }

  #leave(): void {
    this.#reading?.close();
    this.#reading = undefined;
    this.#stalls += 1;
  }

  #broken({ member }: WatchReading, why: string): void {
    const { tally, random, deps, name } = this.#args;
    tally.add('watch streams broken');
    deps.trace(`${name} has lost its stream of m${member}: ${why}`);
    this.#avoided = chance(random, 50) ? member : undefined;
    this.#leave();
    deps.clock.setTimer(() => {
      if (this.#reading === undefined) this.#connect();
    }, random.below(RECONNECT_PAUSE_MS));
  }

  /** Replaces a compacted watch with one that starts at the oldest remaining revision, as real clients do. */
  #compacted(reading: WatchReading, { name, spec }: LongWatch, compactRevision: number): void {
    const { tally, random, mix } = this.#args;
    tally.add('watches compacted');
    if (this.#open.length >= mix.watchersMax) return;
    const next = { ...spec, startRevision: compactRevision };
    this.#create(reading, new LongWatch(`${name}+`, next, chance(random, mix.byEventsPercent)));
  }

  #stopReading(forMs: number): void {
    if (this.#reading === undefined) return;
    this.#reading.isReading = false;
    this.#stalls += 1;
    const stall = this.#stalls;
    this.#args.deps.clock.setTimer(() => {
      if (stall === this.#stalls) this.#goOnReading();
    }, forMs);
  }

  #goOnReading(): void {
    if (this.#reading === undefined || this.#reading.isReading) return;
    this.#stalls += 1;
    this.#reading.isReading = true;
  }

  #pause(ms: number): Promise<void> {
    const { random, deps } = this.#args;
    const wait = this.#reading === undefined && !this.#isQuiet ? random.below(NO_MEMBER_PAUSE_MS) : ms;
    return new Promise((resolve) => deps.clock.setTimer(resolve, wait));
  }
}
