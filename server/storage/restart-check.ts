/**
 * Checks whether a running member could start again from its data directory. The member keeps serving if it could not,
 * because its memory may be the last copy of the data.
 */
import { join, resolve } from 'node:path';
import type { Clock, Timer } from '../lib/clock.js';
import type { Logger } from '../lib/logger.js';
import { IDENTITY_FILE, resolveLinks } from './data-dir/data-directory.js';
import type { KeptIdentityFile } from './data-dir/kept-identity.js';
import type { Damage, Engine } from './engine/engine.js';

/** Only damage that two checks in a row find counts, because a script may be replacing a link or deleting the member. */
const INTERVAL_MS = 5_000;
const LOG_EVERY_MS = 600_000;
/** A single check can fail for a passing reason, such as a lack of file descriptors. */
const FAILED_CHECKS_TO_WARN = 3;

const ADVICE =
  'Do not stop this member: save a backup now with quoratectl snapshot save, and then replace the member. Find the program that changes its data directory';

export interface RestartCheckDeps {
  readonly engine: Pick<Engine, 'name' | 'findDamage' | 'repairFiles'>;
  readonly identityFile: KeptIdentityFile;
  /** The data directory as it is configured, and it and the engine's directory with their links resolved at startup. */
  readonly paths: { readonly configured: string; readonly resolved: string; readonly engine: string };
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly logger: Logger;
}

export class RestartCheck {
  readonly #deps: RestartCheckDeps;
  #problem: string | undefined;
  #engineDamage: Damage | undefined;
  #wasDamaged = false;
  #failedChecks = 0;
  /** When the current problem was last logged. */
  #loggedAt = 0;
  #timer: Timer | undefined;
  #checking: Promise<void> | undefined;
  #isStopped = false;

  constructor(deps: RestartCheckDeps) {
    this.#deps = deps;
  }

  /** Why the member could not restart, or undefined if it could. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Checks the engine's files now, for a reader that must not rely on damaged ones. If that fails, the last result counts. */
  async findEngineDamage(): Promise<Damage | undefined> {
    return this.#deps.engine.findDamage?.().catch(() => this.#engineDamage);
  }

  /** Call it when the member has loaded its data. */
  keepIdentity(): Promise<void> {
    return this.#deps.identityFile.keep();
  }

  start(): void {
    this.#checkLater();
  }

  /** Resolves when no check is in progress, so that no repair follows the end of the member. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#checking;
  }

  #checkLater(): void {
    if (this.#isStopped) return;
    const check = (): void => {
      this.#checking = this.#check()
        .catch((error: unknown) => this.#checkFailed(error))
        .then(() => this.#checkLater());
    };
    this.#timer = this.#deps.clock.setTimer(check, INTERVAL_MS, { unref: true });
  }

  #checkFailed(error: unknown): void {
    this.#failedChecks += 1;
    if (this.#failedChecks === FAILED_CHECKS_TO_WARN)
      this.#deps.logger.warn('cannot check the files for the next start', { error });
  }

  async #check(): Promise<void> {
    let damage = await this.#find();
    this.#failedChecks = 0;
    const isConfirmed = damage !== undefined && this.#wasDamaged;
    if (isConfirmed) {
      await this.#repair().catch((error: unknown) => this.#deps.logger.debug('cannot rewrite a file', { error }));
      damage = await this.#find();
    }
    this.#wasDamaged = damage !== undefined;
    this.#report(isConfirmed ? damage : undefined);
  }

  /** Rejects if the engine's directory is gone or replaced, which ends the member, so nothing is repaired then. */
  async #find(): Promise<string | undefined> {
    const { engine, identityFile, paths } = this.#deps;
    this.#engineDamage = await engine.findDamage?.();
    if (this.#engineDamage !== undefined) return this.#engineDamage.description;
    const identity = await identityFile.check();
    if (identity !== 'intact')
      return `${join(paths.resolved, IDENTITY_FILE)} ${identity === 'short' ? 'is missing or short' : 'was overwritten'}`;
    const links = [
      [paths.configured, paths.resolved],
      [join(paths.resolved, engine.name), paths.engine],
    ] as const;
    for (const [path, target] of links)
      if ((await resolveLinks(path)) !== target) return `${resolve(path)} no longer leads to the data in ${target}`;
    return undefined;
  }

  async #repair(): Promise<void> {
    const { engine, identityFile, paths, logger } = this.#deps;
    const message =
      'a file for the next start was deleted or emptied, and is rewritten. Find the program that changes the data directory';
    const ofEngine = await engine.repairFiles?.();
    if (ofEngine !== undefined) logger.error(message, { file: ofEngine });
    if (await identityFile.repair()) logger.error(message, { file: join(paths.resolved, IDENTITY_FILE) });
  }

  #report(problem: string | undefined): void {
    const { clock, logger } = this.#deps;
    if (problem === undefined && this.#problem !== undefined)
      logger.info('the files for the next start are complete again');
    if (problem !== undefined && (this.#problem === undefined || clock.now() - this.#loggedAt >= LOG_EVERY_MS)) {
      this.#loggedAt = clock.now();
      logger.error(`this member could not restart: ${problem}. ${ADVICE}`);
    }
    this.#problem = problem;
  }
}
