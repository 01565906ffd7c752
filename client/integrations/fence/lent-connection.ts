/** Wraps the connection that the callback of `fenced` receives, to confine it to the fenced transaction. */
import { hasMethod } from '../../core/argument-types.ts';
import { invalidArgument, propertyOf, QuorateError } from '../../core/quorate-error.ts';
import type { LossWatch } from './loss-watch.ts';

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
 * - Statements after the loss of the grant. `onLoss` is called if `body` still runs then. `isConfined` is false if
 *   `body` has the driver's inner connection, on which `mysql2` streams rows.
 */
export async function lend<Connection extends object, Result>(
  connection: Connection,
  body: (lent: Connection) => Promise<Result>,
  loss: LossWatch,
  onLoss: (isConfined: boolean) => void,
): Promise<Result> {
  let isOver = false;
  let isConfined = true;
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
        if (property === 'connection' && hasMethod(target, 'execute')) {
          if (loss.error !== undefined) throw loss.error;
          isConfined = false;
        }
        if (typeof value !== 'function' || property === 'constructor') return value;
        return (...args: readonly unknown[]): unknown => {
          // Throw synchronously, because callers do not await `release` and would miss a rejection.
          if (property === 'release')
            throw invalidArgument('fenced() returns the connection to the pool: do not release it');
          const error = refusal(property, args[0]);
          if (error !== undefined) return failStatement(args, error);
          if (loss.error !== undefined && senders.has(property)) {
            const failure = failStatement(args, loss.error);
            // `fenced` reports the loss too, so a statement that is awaited later must not be an unhandled rejection.
            failure?.catch(() => undefined);
            return failure;
          }
          const answer: unknown = Reflect.apply(value, target, args);
          // A prepared statement can execute without the connection object, so it needs the same Proxy.
          return property === 'prepare' && answer instanceof Promise ? answer.then(guarded) : answer;
        };
      },
    });
  const lent = guarded(connection);
  try {
    const work = Promise.resolve(body(lent)).finally(() => (isOver = true));
    // Recipes rely on the end of a callback to keep its work from running beside its next run.
    return await loss.race(work, () => onLoss(isConfined)).catch(() => work);
  } finally {
    isOver = true;
  }
}

/** Reports `error` in the way that the caller of a statement expects: by callback, exception (a cursor) or promise. */
function failStatement(args: readonly unknown[], error: Error): Promise<never> | undefined {
  const callback = [args.at(-1), propertyOf(args[0], 'callback')].find((value) => typeof value === 'function');
  if (callback !== undefined) {
    void Promise.resolve().then(() => callback(error));
    return undefined;
  }
  if (hasMethod(args[0], 'submit')) throw error;
  return Promise.reject(error);
}

/** Returns the SQL of a statement: a string, the `text` of a `pg` query, or the `sql` of a `mysql2` query. */
function statementText(statement: unknown): string {
  if (typeof statement === 'string') return statement;
  if (typeof statement !== 'object' || statement === null) return '';
  return 'text' in statement ? String(statement.text) : 'sql' in statement ? String(statement.sql) : '';
}
