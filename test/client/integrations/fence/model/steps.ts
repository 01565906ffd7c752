/** Draws the steps of the model test, and translates them to SQL. */
import type { Random } from '../../../../../server/lib/random.ts';
import type { Claim, Model, Row, Session, Step, Write } from './model.ts';

/** The first fence is drawn most often, so that sessions meet. */
const FENCES = ['account/1', 'account/1', 'account/1', 'account/10'];

/** One table for each form of the guard. */
export const TABLES: readonly string[] = ['with_conditions', 'with_guard'];
export const CREATE_TABLES = `
  CREATE TABLE with_conditions (id int, account text);
  CREATE TRIGGER fence_old AFTER UPDATE OR DELETE ON with_conditions FOR EACH ROW
    WHEN (NOT quorate_claimed('account/' || OLD.account)) EXECUTE FUNCTION quorate_reject();
  CREATE TRIGGER fence_new AFTER INSERT OR UPDATE ON with_conditions FOR EACH ROW
    WHEN (NOT quorate_claimed('account/' || NEW.account)) EXECUTE FUNCTION quorate_reject();
  CREATE TABLE with_guard (id int, account text);
  CREATE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON with_guard FOR EACH ROW
    EXECUTE FUNCTION quorate_guard('account/', 'account')`;

/** Each seed draws one mix of claims and one of isolation levels. Repeated entries are weights. */
const CLAIM_MIXES: readonly (readonly Claim['kind'][])[] = [
  ['plain', 'plain', 'fenced', 'fenced', 'maintain', 'maintain all'],
  ['shared', 'shared', 'shared', 'shared', 'plain', 'maintain'],
  ['shared', 'shared', 'shared', 'shared', 'plain', 'fenced', 'maintain', 'maintain all'],
  ['shared'],
];
const ISOLATION_MIXES = [['READ COMMITTED'], ['READ COMMITTED', 'REPEATABLE READ']];

export class StepSource {
  readonly #random: Random;
  readonly #model: Model;
  readonly #claims: readonly Claim['kind'][];
  readonly #isolations: readonly string[];
  #lastId = 0;

  constructor(random: Random, model: Model) {
    this.#random = random;
    this.#model = model;
    this.#claims = this.pick(CLAIM_MIXES);
    this.#isolations = this.pick(ISOLATION_MIXES);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)] as T;
  }

  next(session: Session): Step {
    if (session.saved.length === 0) return { kind: 'begin', isolation: this.pick(this.#isolations) };
    const hasSavepoint = session.saved.length > 1;
    if (session.hasFailed) {
      return { kind: this.pick(hasSavepoint ? ['rollback to', 'rollback to', 'commit'] : ['rollback', 'commit']) };
    }
    const kind = this.pick([
      ...(session.state.holds.length === 0
        ? (['claim', 'claim', 'claim', 'claim', 'claim', 'claim', 'write', 'savepoint', 'savepoint'] as const)
        : (['claim', 'write', 'write', 'write', 'savepoint', 'commit', 'commit', 'commit', 'rollback'] as const)),
      ...(hasSavepoint ? (['release', 'rollback to', 'rollback to'] as const) : []),
    ]);
    if (kind === 'claim') return this.#claim();
    return kind === 'write' ? this.#write(session) : { kind };
  }

  #claim(): Claim {
    const kind = this.pick(this.#claims);
    if (kind === 'maintain all') return { kind };
    const fence = this.pick(FENCES);
    if (kind === 'maintain') return { kind, fence };
    const mark = this.#model.marks.get(fence) ?? 0;
    return { kind, fence, token: Math.max(1, mark + this.pick([-1, 0, 0, 0, 0, 0, 1, 2])) };
  }

  #write(session: Session): Write {
    const fence = this.pick([...FENCES, ...FENCES, null]);
    const kind = session.state.rows.length === 0 ? 'insert' : this.pick(['insert', 'update', 'update', 'delete']);
    if (kind === 'insert') return { kind: 'write', after: { table: this.pick(TABLES), id: ++this.#lastId, fence } };
    const before = this.pick(session.state.rows);
    return kind === 'update' ? { kind: 'write', before, after: { ...before, fence } } : { kind: 'write', before };
  }
}

const accountOf = ({ fence }: Row): string => (fence === null ? 'NULL' : `'${fence.replace('account/', '')}'`);

/** Returns the SQL of a step. For `fenced` it is only a comment, because the product's own class sends the statement. */
export function sqlOf(step: Step): string {
  switch (step.kind) {
    case 'plain':
      return `SELECT quorate_claim('${step.fence}', ${step.token})`;
    case 'shared':
      return `SELECT quorate_claim_shared('${step.fence}', ${step.token})`;
    case 'fenced':
      return `-- the claim of fenced: '${step.fence}', ${step.token}`;
    case 'maintain':
      return `SELECT quorate_maintenance('${step.fence}')`;
    case 'maintain all':
      return 'SELECT quorate_maintenance()';
    case 'write':
      return sqlOfWrite(step);
    case 'begin':
      return `BEGIN ISOLATION LEVEL ${step.isolation}`;
    case 'savepoint':
    case 'release':
    case 'rollback to':
      return `${step.kind.toUpperCase()} s`;
    case 'commit':
    case 'rollback':
      return step.kind.toUpperCase();
  }
}

function sqlOfWrite({ before, after }: Write): string {
  if (after === undefined) return `DELETE FROM ${before?.table} WHERE id = ${before?.id}`;
  if (before === undefined) return `INSERT INTO ${after.table} VALUES (${after.id}, ${accountOf(after)})`;
  return `UPDATE ${after.table} SET account = ${accountOf(after)} WHERE id = ${after.id}`;
}
