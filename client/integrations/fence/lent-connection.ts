/** Wraps the connection that the callback of `fenced` receives, to confine it to the fenced transaction. */
import { invalidArgument, QuorateError } from '../../core/quorate-error.js';

const senders: ReadonlySet<string | symbol> = new Set(['query', 'execute', 'prepare']);
const boundaries: ReadonlySet<string | symbol> = new Set(['beginTransaction', 'commit', 'rollback']);
/** Matches statements that begin or end a transaction. `ROLLBACK TO` a savepoint does neither. */
const boundary = /^\s*(begin|start\s+transaction|commit|end|abort|rollback(?!\s+((work|transaction)\s+)?to\b))\b/i;

/**
 * Runs `body` with a proxy of the connection that rejects calls which would bypass the fence:
 *
 * - Statements after `body` has settled. Unawaited work can outlive it, as when one branch of `Promise.all` fails.
 * - Beginning or ending a transaction, which would release the lock on the fence's row.
 * - Releasing the connection, after which another pool user's statements would join this transaction.
 */
export async function lend<Connection extends object, Result>(
  connection: Connection,
  body: (lent: Connection) => Promise<Result>,
): Promise<Result> {
  let isOver = false;
  const refusal = (property: string | symbol, statement: unknown): QuorateError | undefined => {
    if (isOver && senders.has(property)) {
      return new QuorateError('CLOSED', {
        detail: 'the fenced transaction has ended: its callback must await every statement',
      });
    }
    if (!boundaries.has(property) && !(senders.has(property) && boundary.test(statementText(statement))))
      return undefined;
    return invalidArgument('fenced() begins and ends the transaction: use savepoints inside it');
  };
  const guarded = <Target extends object>(sender: Target): Target =>
    new Proxy(sender, {
      get(target, property) {
        const value: unknown = Reflect.get(target, property, target);
        if (typeof value !== 'function' || property === 'constructor') return value;
        return (...args: readonly unknown[]): unknown => {
          // Throw synchronously, because callers do not await `release` and would miss a rejection.
          if (property === 'release')
            throw invalidArgument('fenced() returns the connection to the pool: do not release it');
          const error = refusal(property, args[0]);
          if (error !== undefined) return Promise.reject(error);
          const answer: unknown = Reflect.apply(value, target, args);
          // A prepared statement can execute without the connection object, so wrap it in the same guarding Proxy.
          return property === 'prepare' && answer instanceof Promise ? answer.then(guarded) : answer;
        };
      },
    });
  const lent = guarded(connection);
  try {
    return await body(lent);
  } finally {
    isOver = true;
  }
}

/** Returns the SQL of a statement: a string, the `text` of a `pg` query, or the `sql` of a `mysql2` query. */
function statementText(statement: unknown): string {
  if (typeof statement === 'string') return statement;
  if (typeof statement !== 'object' || statement === null) return '';
  return 'text' in statement ? String(statement.text) : 'sql' in statement ? String(statement.sql) : '';
}
