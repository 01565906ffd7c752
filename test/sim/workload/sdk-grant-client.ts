/**
 * Runs a sequence of simulated processes that acquire grants through the SDK, until the run ends. Each process runs
 * workers, election candidates and election observers concurrently.
 */
import { seededRandom, type Random } from '../../../server/lib/random.js';
import { connectSdk } from './sdk-connect.js';
import { chance, pickWeighted } from './draw.js';
import { campaign, observe } from './sdk-grant-election.js';
import { SdkGrantLane } from './sdk-grant-lane.js';
import { type SdkGrantParts, SdkGrantLife } from './sdk-grant-life.js';
import { everything, sdkGrantPlays } from './sdk-grant-plays.js';

const PAUSE_MS = 200;
const PROOF_MS = 20_000;

export class SdkGrantClient {
  readonly #parts: SdkGrantParts;
  readonly #random: Random;
  #running: Promise<void> | undefined;
  #quieted: (() => void) | undefined;
  #hasEnded = false;
  #life: SdkGrantLife | undefined;

  constructor(parts: SdkGrantParts, random: Random) {
    this.#parts = parts;
    this.#random = random;
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Lets pending work complete and starts nothing new. */
  quiet(): void {
    this.#hasEnded = true;
    this.#life?.quiet();
    this.#quieted?.();
  }

  /** The liveness check: after the faults, every lock must be acquirable. `addresses` are the serving members. */
  async prove(addresses: readonly string[]): Promise<void> {
    const known = this.#life?.process.addresses;
    const isLost = known !== undefined && !known.some((address) => addresses.includes(address));
    // A client that knows none of the remaining members would wait forever.
    if (isLost) await this.#close();
    await this.#running;
    let life = this.#life;
    if (isLost || life === undefined) {
      life?.end();
      life = await this.#begin();
    }
    const lane = new SdkGrantLane(life, this.#random);
    for (const wanted of everything(lane)) {
      while (!(await lane.proves(wanted, PROOF_MS))) await this.#pause(PAUSE_MS);
    }
    this.#life = life;
    await this.#close();
    life.end();
  }

  async #close(): Promise<void> {
    if (this.#life === undefined) return;
    this.#life.isOver = true;
    await this.#life.client.close();
  }

  async #run(): Promise<void> {
    const { mix } = this.#parts;
    while (!this.#hasEnded) {
      const life = await this.#begin();
      this.#life = life;
      if (this.#hasEnded) life.quiet();
      const lanes = this.#lanes(life);
      await Promise.race([
        new Promise<void>((resolve) => {
          this.#quieted = resolve;
          if (this.#hasEnded) resolve();
        }),
        ...(mix.lifeMs === Infinity ? [] : [this.#pause(this.#random.below(2 * mix.lifeMs))]),
      ]);
      if (this.#hasEnded) {
        await Promise.all(lanes);
        return;
      }
      this.#life = undefined;
      await this.#endOf(life);
    }
  }

  /** Ends the process, either by closing its client or as a crash. */
  async #endOf(life: SdkGrantLife): Promise<void> {
    const { mix, tally } = this.#parts;
    if (chance(this.#random, mix.deathPercent)) tally.add('sdk grant processes died');
    else {
      tally.add('sdk grant processes closed');
      // A paused process cannot close its client until it resumes.
      await life.pause(0);
      life.isOver = true;
      await life.client.close();
    }
    life.end();
  }

  #lanes(life: SdkGrantLife): readonly Promise<void>[] {
    const { mix } = this.#parts;
    const each = (count: number, work: (lane: SdkGrantLane) => Promise<void>): readonly Promise<void>[] =>
      Array.from({ length: count }, () =>
        work(new SdkGrantLane(life, seededRandom(this.#random.below(0x1_0000_0000)))),
      );
    return [...each(mix.lanes, play), ...each(mix.candidates, campaign), ...each(mix.observers, observe)];
  }

  async #begin(): Promise<SdkGrantLife> {
    const { ports, findings } = this.#parts;
    const { client, process } = await connectSdk({ ports, findings, process: { isDriftBounded: true } });
    return new SdkGrantLife(this.#parts, client, process);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#parts.ports.clock.setTimer(resolve, ms));
  }
}

async function play(lane: SdkGrantLane): Promise<void> {
  const { mix } = lane.life.parts;
  for (;;) {
    await lane.life.pause(lane.random.below(2 * mix.thinkMs));
    if (lane.isOver) return;
    await sdkGrantPlays[pickWeighted(lane.random, mix.plays).name](lane);
  }
}
