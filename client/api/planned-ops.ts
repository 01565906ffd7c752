/**
 * Operations whose writes depend on the stored state. A commit reads that state, and sends the writes under premises:
 * conditions that the state is still the same. If a premise is false, no branch runs, and the commit starts again.
 */
import { QuorateError } from '../core/quorate-error.ts';
import { bufferFrom } from '../wire/bytes.ts';
import type { RangeResult } from '../wire/kv-responses.ts';
import type { Condition, TxnOp } from '../wire/txn-wire.ts';

/** Reads in the namespace of the client that commits. */
export type ReadRange = (
  range: { readonly prefix: string },
  fields: { readonly limit?: number; readonly countOnly?: boolean },
) => Promise<RangeResult>;

export interface Plan {
  readonly premises: readonly { readonly wire: Condition }[];
  /** One step for each change, in the same order. */
  readonly steps: readonly Step[];
}

interface Step {
  readonly ops: readonly { readonly wire: TxnOp }[];
  /** The result of the planned operation. */
  readonly result: unknown;
}

export interface Planned<Change = unknown> {
  /** The changes of one group share a call of `plan`, as the schedules of a queue share its limit. */
  readonly group: string;
  /** The prefix of the keys that the change writes. */
  readonly prefix: string;
  readonly change: Change;
  plan(changes: readonly Change[], read: ReadRange): Promise<Plan>;
}

interface BranchOp {
  readonly wire: TxnOp;
  readonly planned?: Planned | undefined;
}

export interface PlannedBranch<Op> {
  readonly premises: readonly Condition[];
  readonly ops: readonly (Op | { readonly wire: TxnOp })[];
  /** Turns the results of `ops` into one result for each operation of the branch. */
  readonly resultsOf: (sent: readonly unknown[]) => unknown[];
}

/** Replaces the planned operations of a branch with the writes that the stored state requires. */
export async function planBranch<Op extends BranchOp>(
  branch: readonly Op[],
  read: ReadRange,
): Promise<PlannedBranch<Op>> {
  checkDistinct(branch);
  const steps = new Map<Planned | undefined, Step | undefined>();
  const planGroup = async (group: readonly Planned[]): Promise<readonly Condition[]> => {
    const changes = group.map(({ change }) => change);
    const plan = await (group[0] as Planned).plan(changes, read);
    group.forEach((planned, at) => steps.set(planned, plan.steps[at]));
    return plan.premises.map(({ wire }) => wire);
  };
  const all = branch.flatMap(({ planned }) => planned ?? []);
  const premises = await Promise.all(Array.from(Map.groupBy(all, ({ group }) => group).values(), planGroup));
  return {
    premises: premises.flat(),
    ops: branch.flatMap((op) => steps.get(op.planned)?.ops ?? [op]),
    resultsOf(sent) {
      let next = 0;
      return branch.map(({ planned }) => {
        const step = steps.get(planned);
        const result = step === undefined ? sent[next] : step.result;
        next += step?.ops.length ?? 1;
        return result;
      });
    },
  };
}

/** A plan does not see the other writes of its transaction, so it would not restore the keys that one of them deletes. */
function checkDistinct(branch: readonly BranchOp[]): void {
  const prefixes = branch.flatMap(({ planned, wire }) => planned?.prefix ?? deletedPrefixOf(wire) ?? []);
  for (const { planned } of branch) {
    if (planned === undefined || prefixes.filter((prefix) => planned.prefix.startsWith(prefix)).length === 1) continue;
    const detail = `two operations of the transaction change the keys under ${JSON.stringify(planned.prefix)}`;
    throw new QuorateError('DUPLICATE_KEY', { detail });
  }
}

function deletedPrefixOf(op: TxnOp): string | undefined {
  if (op.kind !== 'delete' || typeof op.range !== 'object' || !('prefix' in op.range)) return undefined;
  return bufferFrom(op.range.prefix).toString();
}
