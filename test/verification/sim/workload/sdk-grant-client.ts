/**
 * Runs a sequence of simulated processes that acquire grants through the SDK, until the run ends. Each process runs
 * workers, election candidates and election observers concurrently.
 */
import { seededRandom, type Random } from '../../../../server/lib/random.ts';
import { connectSdk } from './sdk-connect.ts';
import { chance, pickWeighted } from './draw.ts';
import { useExpiringLock } from './sdk-expiring-actions.ts';
import { campaign, observe } from './sdk-grant-election.ts';
import { SdkGrantWorker } from './sdk-grant-worker.ts';
import { type SdkGrantArgs, SdkGrantProcess } from './sdk-grant-process.ts';
import { everything, sdkGrantActions } from './sdk-grant-actions.ts';

const PAUSE_MS = 200;
const PROOF_MS = 20_000;
const EXPIRING_PERCENT = 70;

export class SdkGrantClient {
  readonly #args: SdkGrantArgs;
  readonly #random: Random;
  #running: Promise<void> | undefined;
  #quieted: (() => void) | undefined;
  #hasEnded = false;
  #instance: SdkGrantProcess | undefined;

  constructor(args: SdkGrantArgs, random: Random) {
    this.#args = args;
    this.#random = random;
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Lets pending work complete and starts nothing new. */
  quiet(): void {
    this.#hasEnded = true;
    this.#instance?.quiet();
    this.#quieted?.();
  }

  /** The liveness check: after the faults, every lock must be acquirable. `addresses` are the serving members. */
  async checkLiveness(addresses: readonly string[]): Promise<void> {
    const known = this.#instance?.process.addresses;
    const isLost = known !== undefined && !known.some((address) => addresses.includes(address));
    // A client that knows none of the remaining members would wait forever.
    if (isLost) await this.#close();
    await this.#running;
    let instance = this.#instance;
    if (isLost || instance === undefined) {
      instance?.end();
      instance = await this.#begin();
    }
    const worker = new SdkGrantWorker(instance, this.#random);
    for (const wanted of everything(worker)) {
      while (!(await worker.canAcquire(wanted, PROOF_MS))) await this.#pause(PAUSE_MS);
    }
    this.#instance = instance;
    await this.#close();
    instance.end();
  }

  async #close(): Promise<void> {
    if (this.#instance === undefined) return;
    this.#instance.isOver = true;
    await this.#instance.client.close();
  }

  async #run(): Promise<void> {
    const { mix } = this.#args;
    while (!this.#hasEnded) {
      const instance = await this.#begin();
      this.#instance = instance;
      if (this.#hasEnded) instance.quiet();
      const workers = this.#startWorkers(instance);
      await Promise.race([
        new Promise<void>((resolve) => {
          this.#quieted = resolve;
          if (this.#hasEnded) resolve();
        }),
        ...(mix.lifeMs === Infinity ? [] : [this.#pause(this.#random.below(2 * mix.lifeMs))]),
      ]);
      if (this.#hasEnded) {
        await Promise.all(workers);
        return;
      }
      this.#instance = undefined;
      await this.#endOf(instance);
    }
  }

  /** Ends the process, either by closing its client or as a crash. */
  async #endOf(instance: SdkGrantProcess): Promise<void> {
    const { mix, tally } = this.#args;
    if (chance(this.#random, mix.deathPercent)) tally.add('sdk grant processes died');
    else {
      tally.add('sdk grant processes closed');
      // A paused process cannot close its client until it resumes.
      await instance.pause(0);
      instance.isOver = true;
      await instance.client.close();
    }
    instance.end();
  }

  #startWorkers(instance: SdkGrantProcess): readonly Promise<void>[] {
    const { mix } = this.#args;
    const each = (count: number, work: (worker: SdkGrantWorker) => Promise<void>): readonly Promise<void>[] =>
      Array.from({ length: count }, () =>
        work(new SdkGrantWorker(instance, seededRandom(this.#random.below(0x1_0000_0000)))),
      );
    return [...each(mix.workers, play), ...each(mix.candidates, campaign), ...each(mix.observers, observe)];
  }

  async #begin(): Promise<SdkGrantProcess> {
    const { deps, findings } = this.#args;
    const { client, process } = await connectSdk({ deps, findings, process: { isDriftBounded: true } });
    return new SdkGrantProcess(this.#args, client, process);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.deps.clock.setTimer(resolve, ms));
  }
}

async function play(worker: SdkGrantWorker): Promise<void> {
  const { mix, hasExpiringLocks } = worker.instance.args;
  for (;;) {
    await worker.instance.pause(worker.random.below(2 * mix.thinkMs));
    if (worker.isOver) return;
    if (hasExpiringLocks && chance(worker.random, EXPIRING_PERCENT)) await useExpiringLock(worker);
    else await sdkGrantActions[pickWeighted(worker.random, mix.actions).name](worker);
  }
}
