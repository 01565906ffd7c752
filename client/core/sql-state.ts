/** Reads the SQLSTATE from the errors of database drivers and ORMs. */
import { propertyOf } from './quorate-error.js';

/** Returns an error's SQLSTATE, or '' if it has no code. `mysql2` stores it in `sqlState`, and `pg` in `code`. */
export function sqlStateOf(error: unknown): string {
  const state = propertyOf(error, 'sqlState') ?? propertyOf(error, 'code');
  return typeof state === 'string' ? state : '';
}
