/** Reads the SQLSTATE from the errors of database drivers and ORMs. */
import { propertyOf } from './quorate-error.ts';

/** Returns an error's SQLSTATE, or '' if it has no code. `mysql2` stores it in `sqlState`, and `pg` in `code`. */
export function sqlStateOf(error: unknown): string {
  const state = propertyOf(error, 'sqlState') ?? propertyOf(error, 'code');
  return typeof state === 'string' ? state : '';
}

/** The SQLSTATE that `quorate_claim` raises for a stale token. */
export const STALE_CLAIM = 'QF001';

/** Returns whether `error` is that of a stale `quorate_claim`. It does not follow `cause`, where Drizzle keeps the error. */
export function isStaleClaim(error: unknown): boolean {
  // Prisma keeps the state in `meta`, and Sequelize in `original`.
  const meta = propertyOf(error, 'meta');
  const candidates = [error, meta, propertyOf(error, 'original')];
  if (candidates.some((candidate) => sqlStateOf(candidate) === STALE_CLAIM)) return true;
  const adapterError = propertyOf(meta, 'driverAdapterError');
  const driverError = propertyOf(adapterError, 'cause');
  return propertyOf(driverError, 'originalCode') === STALE_CLAIM;
}
