/**
 * Identifies the calls that an ORM makes on a `pg` pool. An ORM starts a query in a `then` method or from a queue, so
 * the stack may have no frame of the application. Then only the SQL distinguishes the queries.
 */
import { propertyOf } from '../../client/core/quorate-error.ts';
import type { Place } from './place.ts';

const LENGTH_MAX = 4_000;
const SHOWN_LENGTH_MAX = 80;

/** Adds the statement of a call to its place, if the call is a query or takes a connection. */
export function withStatement(place: Place, method: string | undefined, [query]: readonly unknown[]): Place {
  if (method === 'connect') return { ...place, statement: method };
  if (method !== 'query') return place;
  const sql = typeof query === 'string' ? query : propertyOf(query, 'text');
  if (typeof sql !== 'string') return place;
  const line = sql.slice(0, LENGTH_MAX).replaceAll(/\s+/g, ' ').trim();
  return {
    ...place,
    // Values, the lengths of lists and the names of savepoints differ between runs.
    statement: line.replaceAll(/'[^']*'|\$?\b\d+|(?<=savepoint )\S+/gi, '?').replaceAll(/\?(,? ?\?)+/g, '?'),
    text: place.isUnknown === true ? `the statement "${line.slice(0, SHOWN_LENGTH_MAX)}"` : place.text,
  };
}

export function isClaim({ statement = '' }: Place): boolean {
  return /\bquorate_claim(_shared)?\b/i.test(statement);
}

/** Returns the place that the statement of an unknown place stands for, if there is such a statement. */
export function statementPlace({ isUnknown, statement, text }: Place): Place | undefined {
  return isUnknown === true && statement !== undefined ? { id: statement, text } : undefined;
}
