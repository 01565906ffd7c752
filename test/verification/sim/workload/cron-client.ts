/** Runs a sequence of simulated cron processes: when one ends, the next one starts, until the run is over. */
import type { Logger } from '../../../../client/lib/logger.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { longTail } from '../../../../testing/virtual/draws.ts';
import { WALL_START } from '../../../../testing/virtual/process.ts';
import { CRON_NAMESPACE } from '../checks/cron.ts';
import { connectSdk } from './sdk-connect.ts';
import { CronProcess, type CronArgs } from './cron-process.ts';
import { chance, pick } from './draw.ts';

const PAUSE_MS = 200;
/** Within this time after a slot is due, a process is claiming the slot, taking its lock or starting its job. */
const SLOT_WORK_MS = 50;
/** A process that is to crash during a job crashes anyway after this long, because another process may get all jobs. */
const NO_WORK_MS = 30_000;
const SECOND_MS = 1_000;
const WRONG_MS = [2_000, 600_000, 86_400_000] as const;
const RIGHT_MS = 20;

export class CronClient {
  readonly #args: CronArgs;
  readonly #random: Random;
  #running: Promise<void> | undefined;
  #quieted: (() => void) | undefined;
  #hasEnded = false;
  #instance: CronProcess | undefined;

  constructor(args: CronArgs, random: Random) {
    this.#args = args;
    this.#random = random;
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Triggers a run manually, as an operator would, and ignores any error. */
  trigger(schedule: string): void {
    if (this.#instance === undefined) return;
    this.#args.tally.add('cron runs asked for');
    this.#instance.client.schedules.trigger(schedule).catch(() => undefined);
  }

  /** Stops starting new processes. */
  quiet(): void {
    this.#hasEnded = true;
    this.#instance?.quiet();
    this.#quieted?.();
  }

  /** Prepares the fault-free phase. The process is restarted if `isFirst`, and otherwise with a chance of 50%. */
  async renew(isFirst: boolean): Promise<void> {
    await this.#running;
    if (this.#instance !== undefined && !isFirst && chance(this.#random, 50)) return;
    if (this.#instance !== undefined) await this.#endOf(this.#instance);
    // A clock that is behind delays its schedules, and the liveness check needs one process that is on time.
    this.#instance = await this.#begin(isFirst ? Math.abs(this.#drawAheadMs()) : this.#drawAheadMs());
    this.#instance.quiet();
    while (isFirst && !this.#instance.isKnowing) await this.#pause(PAUSE_MS);
  }

  async end(): Promise<void> {
    if (this.#instance !== undefined) await this.#endOf(this.#instance);
    this.#instance = undefined;
  }

  async #run(): Promise<void> {
    const { mix } = this.#args;
    while (!this.#hasEnded) {
      const instance = await this.#begin(this.#drawAheadMs());
      this.#instance = instance;
      if (this.#hasEnded) instance.quiet();
      const quieted = new Promise<void>((resolve) => {
        this.#quieted = resolve;
        if (this.#hasEnded) resolve();
      });
      const isDying = chance(this.#random, mix.deathPercent);
      await Promise.race([quieted, ...(mix.lifeMs === Infinity ? [] : [this.#untilEnd(instance, isDying)])]);
      if (this.#hasEnded) return;
      this.#instance = undefined;
      await this.#endOf(instance, isDying);
      await Promise.race([quieted, this.#pause(longTail(this.#random, 0, mix.awayMsMax))]);
      // Sometimes the next process starts exactly at a slot.
      if (chance(this.#random, 30)) await this.#untilSlot();
    }
  }

  async #untilEnd(instance: CronProcess, isDying: boolean): Promise<void> {
    const { mix } = this.#args;
    await this.#pause(this.#random.below(2 * mix.lifeMs));
    if (!isDying || !chance(this.#random, mix.atWorkPercent)) return;
    const moment = pick(this.#random, ['slot', 'begins', 'begins', 'ends'] as const);
    if (moment !== 'slot') return Promise.race([instance.diesAtWork(moment), this.#pause(NO_WORK_MS)]);
    await this.#untilSlot();
    await this.#pause(longTail(this.#random, 0, SLOT_WORK_MS));
  }

  /** Ends the process, either by closing its client or as a crash. */
  async #endOf(instance: CronProcess, isDying = chance(this.#random, this.#args.mix.deathPercent)): Promise<void> {
    const { tally } = this.#args;
    tally.add(isDying ? 'cron processes died' : 'cron processes closed');
    if (!isDying) await instance.close();
    instance.end();
  }

  async #begin(wallAheadMs: number): Promise<CronProcess> {
    const { deps, findings, recorder, mix } = this.#args;
    const { client, process } = await connectSdk({
      deps,
      findings,
      process: { isDriftBounded: true, wallAheadMs },
      optionsOf: (name) => ({ namespace: CRON_NAMESPACE, logger: this.#loggerOf(name) }),
    });
    recorder.begins(process.name, WALL_START + deps.clock.now());
    const instance = new CronProcess(this.#args, client, process, this.#random);
    await instance.open(deps.clock.now() >= mix.deployAtMs ? 1 : 0);
    return instance;
  }

  #loggerOf(name: string): Logger {
    const log = (message: string): void => this.#args.deps.trace(`${name} logs: ${message}`);
    return { debug: log, info: log, warn: log, error: log };
  }

  #drawAheadMs(): number {
    const isWrong = chance(this.#random, this.#args.mix.wrongClockPercent);
    const ms = isWrong ? longTail(this.#random, 0, pick(this.#random, WRONG_MS)) : this.#random.below(RIGHT_MS);
    return this.#random.below(2) === 0 ? ms : -ms;
  }

  #untilSlot(): Promise<void> {
    return this.#pause(SECOND_MS - (this.#args.deps.clock.now() % SECOND_MS));
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.deps.clock.setTimer(resolve, ms));
  }
}
