/**
 * Feeds each committed entry to the session specification, and counts how often each session write took effect. At the
 * end, the workload compares the outcomes that the SDK reported with these counts.
 */
import { SessionSpec } from '../../checkers/session-spec.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';
import type { SessionRecords } from '../world/workload-deps.ts';
import { markOf } from './write-marks.ts';

export class SessionChecks implements SessionRecords {
  readonly #report: Report;
  readonly #spec: SessionSpec;
  readonly #effects = new Map<string, number>();
  readonly #puts = new Map<string, number>();
  readonly #putRevisions = new Map<string, number>();
  readonly #revisions = new Set<number>();
  #takesEffect = true;

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    this.#spec = new SessionSpec(reference.first.counted);
    reference.follow((entry) => this.#follow(entry));
  }

  /** Whether the current entry may change the state. False for a duplicate of a session write, for example. */
  get takesEffect(): boolean {
    return this.#takesEffect;
  }

  get counts(): Readonly<Record<string, number>> {
    const { opened, expired, writes, again, refused, afterFreed, windowsFilled } = this.#spec.counts;
    return {
      'sessions opened': opened,
      'sessions expired': expired,
      'session writes': writes,
      'session writes that came again': again,
      'session writes refused': refused,
      'session writes after the session was freed': afterFreed,
      'session windows filled': windowsFilled,
    };
  }

  effectsOf(mark: string): number {
    return this.#effects.get(mark) ?? 0;
  }

  revisionOfPut(mark: string): number | undefined {
    return this.#putRevisions.get(mark);
  }

  isPut(revision: number): boolean {
    return this.#revisions.has(revision);
  }

  putsOf(key: string): number {
    return this.#puts.get(key) ?? 0;
  }

  #follow(entry: ReferenceEntry): void {
    const { takesEffect, complaints } = this.#spec.take(entry);
    this.#takesEffect = takesEffect;
    for (const { checker, message } of complaints) this.#report(checker, message);
    const { applied, command, stamp } = entry;
    for (const { type, kv } of applied.events) if (type === 'put') add(this.#puts, kv.key);
    const mark = stamp === undefined ? undefined : markOf(command);
    // Count by the state machine's actual result, not by the specification's expectation.
    if (mark === undefined || !applied.outcome.ok || applied.isReplay === true) return;
    add(this.#effects, mark);
    if (command.kind !== 'put') return;
    this.#putRevisions.set(mark, applied.revision);
    this.#revisions.add(applied.revision);
  }
}

function add(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}
