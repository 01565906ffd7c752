/**
 * Simulates a power failure at the n-th crash point: before a write or fsync, or around a write of the identity file.
 */
import type { IdentityFile } from '../../../server/storage/data-dir/identity.ts';
import type { MemoryDiskHooks } from '../../../server/storage/engine/memory-disk.ts';

export class PowerCut {
  readonly #at: number;
  readonly #happened = Promise.withResolvers<'cut'>();
  #moments = 0;

  /** Fails at crash point `at`, counted from 0. With Infinity, it only counts the crash points. */
  constructor(at: number) {
    this.#at = at;
  }

  get moments(): number {
    return this.#moments;
  }

  /** Marks a crash point. Never resolves once the power has failed. */
  async moment(): Promise<void> {
    this.#moments += 1;
    if (this.#moments <= this.#at) return;
    this.#happened.resolve('cut');
    await new Promise<never>(() => undefined);
  }

  get hooks(): MemoryDiskHooks {
    return { beforeWrite: () => this.moment(), beforeSync: () => this.moment() };
  }

  /** Runs `work` until it finishes or the power fails. */
  async during(work: () => Promise<void>): Promise<'cut' | 'ended'> {
    const ended = work().then(() => 'ended' as const);
    return Promise.race([ended, this.#happened.promise]);
  }
}

/** An identity file that changes atomically, with a crash point before and after each write. */
export class CuttableIdentityFile implements IdentityFile {
  readonly #cut: PowerCut;
  text: string | undefined;

  constructor(cut: PowerCut, text?: string) {
    this.#cut = cut;
    this.text = text;
  }

  async read(): Promise<string | undefined> {
    return this.text;
  }

  async write(text: string): Promise<void> {
    await this.#cut.moment();
    this.text = text;
    await this.#cut.moment();
  }
}
