/** Finds the recipe of a lock from the prefix that the client puts before its name, such as `mutex/`. */
import type { ByteString } from '../lib/bytes.ts';

export type LockRecipe = 'mutex' | 'cron' | 'rwLock' | 'semaphore' | 'election' | 'once' | 'feed';

const NAMED_KIND = /(mutex|cron|rwLock|semaphore|election)\//;
/**
 * Matches a prefix such as `mutex/` in a lock's name, but only at the start or after a separator. It is tried before
 * NAMED_KIND, which matches anywhere and would take `leader-election/mutex/a` for an election. NAMED_KIND is still
 * needed for names in a namespace that does not end with a separator, such as `appmutex/a`.
 */
const SEPARATE_KIND = new RegExp(`(?:^|[^\\w.-])${NAMED_KIND.source}`);
/** These prefixes are tried last, because `feed/` is also a likely namespace. */
const RECIPE_KIND = /(once|feed)\//;
/** A lock's prefix after `cron/`, which is then a namespace. */
const AFTER_CRON = /\/(mutex|rwLock|semaphore|once)\//;

export function recipeOfLock(name: ByteString): LockRecipe | undefined {
  const first = SEPARATE_KIND.exec(name) ?? NAMED_KIND.exec(name) ?? RECIPE_KIND.exec(name);
  const later = first?.[1] === 'cron' ? AFTER_CRON.exec(name.slice(first.index + 1)) : null;
  return (later ?? first)?.[1] as LockRecipe | undefined;
}
