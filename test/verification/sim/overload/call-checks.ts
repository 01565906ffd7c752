/** Compares the results of the calls of an overload drill with the committed log. */
import type { Report } from '../checks/check-report.ts';
import type { World } from '../world/world.ts';
import type { Application, Call } from './application.ts';

export class CallChecks {
  readonly #report: Report;
  /** The revision at which the log has stored each value. */
  readonly #revisions = new Map<string, number>();
  #lockRequests = 0;

  constructor(world: World, report: Report) {
    this.#report = report;
    world.checks.reference.follow(({ applied, machine }) => {
      for (const { kv } of applied.events) this.#revisions.set(kv.value, kv.modRevision);
      this.#lockRequests = machine.grants.size;
    });
  }

  /** Call this after the last call has had the time to end. The lock of `mayLose` is not checked. */
  finish(apps: readonly Application[], mayLose: Application | undefined): void {
    for (const { process, calls, lock } of apps) {
      if (lock.state === 'lost' && lock !== mayLose?.lock) this.#report('lost', `${process.name} has lost its lock`);
      for (const call of calls) this.#checkResult(call);
      this.#checkOrder(calls, ({ id }) => this.#revisions.get(id));
      this.#checkOrder(calls, ({ operation, token }) => (operation === 'shared lock' ? token : undefined));
    }
    const left = this.#lockRequests - apps.length;
    if (left > 0) this.#report('left', `${left} requests of finished calls still hold or await a lock`);
  }

  #checkResult({ id, operation, timeout, endMs, error, token }: Call): void {
    const call = `the ${operation} ${id}`;
    if (endMs === undefined) this.#report('end', `${call} has not ended`);
    if (error === undefined) return;
    if (error.outcome === 'notApplied' && (token !== undefined || this.#revisions.has(id)))
      this.#report('outcome', `${call} took effect, but reported notApplied: ${error.message}`);
    if (error.code !== 'DEADLINE_EXCEEDED' || timeout === Infinity)
      this.#report('failure', `${call} with a timeout of ${timeout} ms failed: ${error.message}`);
  }

  /** Checks that the positions of the calls in the log rise in call order. */
  #checkOrder(calls: readonly Call[], positionOf: (call: Call) => number | undefined): void {
    let last = 0;
    for (const call of calls) {
      const position = positionOf(call) ?? last;
      if (position < last) this.#report('order', `the ${call.operation} ${call.id} has overtaken an earlier call`);
      last = position;
    }
  }
}
