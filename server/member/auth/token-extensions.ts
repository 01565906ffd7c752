/** Records how far their uses, on this member or on its peers, have extended auth tokens beyond their signed expiry. */
import { createLruCache } from './lru-cache.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../state/session/session-limits.ts';

export interface TokenExtension {
  /** The token without its signature, so that an extension cannot serve as a credential. */
  readonly id: string;
  /** In cluster time. */
  readonly expiresAt: number;
}

/** Beyond this number, the least recently used token falls back to its signed expiry. */
const EXTENSIONS_MAX = 16_384;

/** Cluster time advances in steps, so `expiresAt` may be up to one step too early. This function allows for that step. */
export function hasExpired(expiresAt: number, timeMs: number): boolean {
  return expiresAt + CLUSTER_TIME_PERIOD_MS < timeMs;
}

export class TokenExtensions {
  readonly #all = createLruCache<TokenExtension>(EXTENSIONS_MAX);
  #unsent = createLruCache<TokenExtension>(EXTENSIONS_MAX);

  /** Returns 0 for a token without an extension. */
  expiryOf(id: string): number {
    return this.#all.get(id)?.expiresAt ?? 0;
  }

  /** Records a use on this member. */
  add(extension: TokenExtension): void {
    this.#all.set(extension.id, extension);
    this.#unsent.set(extension.id, extension);
  }

  /** Records a peer's extensions. Expiries are absolute, so passing them between members never prolongs a token. */
  merge(extensions: readonly TokenExtension[]): void {
    for (const one of extensions) if (one.expiresAt > this.expiryOf(one.id)) this.#all.set(one.id, one);
  }

  /** Returns the extensions that `add` has recorded since the last call, least recently used first. */
  takeUnsent(): TokenExtension[] {
    const unsent = [...this.#unsent.values()].toReversed();
    this.#unsent = createLruCache(EXTENSIONS_MAX);
    return unsent;
  }

  unexpired(timeMs: number): TokenExtension[] {
    return [...this.#all.values()].toReversed().filter(({ expiresAt }) => !hasExpired(expiresAt, timeMs));
  }
}
