/** Checks in true time that lock-delays end neither early nor late. The rules are in test/verification/checkers/lock-delays.ts. */
import type { GrantEntry } from '../../../../server/state/model/grant-entry.ts';
import type { GrantView } from '../../../../server/state/grant/grant-table.ts';
import { LockDelays } from '../../checkers/lock-delays.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';
import type { LeaseChecks } from './leases.ts';

export class LockDelayChecks {
  readonly #report: Report;
  readonly #leases: Pick<LeaseChecks, 'proofOf'>;
  readonly #delays = new LockDelays();
  #change = 0;

  /** `leases` must already follow `reference`, so that it sees each entry first. */
  constructor(report: Report, reference: ReferenceState, leases: Pick<LeaseChecks, 'proofOf'>) {
    this.#report = report;
    this.#leases = leases;
    reference.follow((entry) => this.#follow(entry));
  }

  #follow(entry: ReferenceEntry): void {
    const { term, index, command, machine } = entry;
    const { changes } = machine.grants.clock;
    // Record the new cluster time before checking its effects.
    if (command.kind === 'clusterTime') this.#delays.timeAdvanced(entry);
    const early = changes === this.#change ? [] : this.#delays.changed(entry, entriesOf(machine.grants));
    this.#change = changes;
    const proof = machine.grants.size === 0 ? undefined : this.#leases.proofOf(term, index);
    const late = proof === undefined ? [] : this.#delays.proven(proof);
    for (const { checker, message } of [...early, ...late]) this.#report(checker, `entry ${term}/${index}: ${message}`);
  }
}

/** Returns all holders and waiters. A request for several names appears once. */
function entriesOf(grants: GrantView): readonly GrantEntry[] {
  const entries = new Map<number, GrantEntry>();
  for (const name of grants.names()) {
    const queue = grants.queue(name);
    for (const entry of [...(queue?.granted ?? []), ...(queue?.waiting ?? [])]) entries.set(entry.place, entry);
  }
  return [...entries.values()];
}
