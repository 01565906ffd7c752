/** Wraps the connection that the callback of `fenced` receives, to confine it to the fenced transaction. */
import { hasMethod } from '../../core/argument-types.js';
import { invalidArgument, QuorateError } from '../../core/quorate-error.js';
import type { LossWatch } from './loss-watch.js';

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
 * - Statements after the loss of the grant. If `body` still runs when the earlier statements have ended, `abort` is
 *   called. To close the connection sooner would not stop a statement on the server.
 */
export async function lend<Connection extends object, Result>(
  connection: Connection,
  body: (lent: Connection) => Promise<Result>,
  loss: LossWatch,
  abort: () => void,
): Promise<Result> {
  let isOver = false;
  let running = 0;
  const abortIfIdle = (): void => {
    if (loss.error !== undefined && running === 0 && !isOver) abort();
  };
  const onStatementEnd = (): void => {
    running -= 1;
    abortIfIdle();
  };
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
          if (loss.error !== undefined && senders.has(property)) return failStatement(args, loss.error);
          const answer: unknown = Reflect.apply(value, target, args);
          if (!senders.has(property) || !(answer instanceof Promise)) return answer;
          running += 1;
          answer.then(onStatementEnd, onStatementEnd);
          // A prepared statement can execute without the connection object, so wrap it in the same guarding Proxy. Any
          // other result is passed on in a new promise, so that an unhandled rejection is still reported.
          return property === 'prepare' ? answer.then(guarded) : answer.then();
        };
      },
    });
  const lent = guarded(connection);
  try {
    const work = Promise.resolve(body(lent)).finally(() => (isOver = true));
    // Recipes rely on the end of a callback to keep its work from running beside its next run.
    return await loss.race(work, abortIfIdle).catch(() => work);
  } finally {
    isOver = true;
  }
}

/** Reports `error` in the way that the caller of a statement expects: by callback, exception (a cursor) or promise. */
function failStatement(args: readonly unknown[], error: Error): Promise<never> | undefined {
  if (hasMethod(args[0], 'submit')) throw error;
  const callback = args.at(-1);
  const failure = Promise.reject(error);
  // `fenced` reports the loss too, so a statement that is awaited later must not be an unhandled rejection.
  void failure.catch(() => typeof callback === 'function' && callback(error));
  return typeof callback === 'function' ? undefined : failure;
}

/** Returns the SQL of a statement: a string, the `text` of a `pg` query, or the `sql` of a `mysql2` query. */
function statementText(statement: unknown): string {
  if (typeof statement === 'string') return statement;
  if (typeof statement !== 'object' || statement === null) return '';
  return 'text' in statement ? String(statement.text) : 'sql' in statement ? String(statement.sql) : '';
}
