/**
 * The reference model of sessions: it keeps every reply forever and computes everything by linear scans. `Answer` is
 * whatever the test expects a retry to return.
 */
import type { Stamp } from '../../../../server/state/model/command.ts';

export interface ModelSession<Answer> {
  readonly id: number;
  readonly ttlMs: number;
  readonly answers: Map<number, Answer>;
  settled: number;
  contactMs: number;
}

export type Verdict<Answer> =
  | { readonly kind: 'apply' }
  | { readonly kind: 'again'; readonly answer: Answer }
  | { readonly kind: 'refused'; readonly code: string };

const PERIOD_MS = 10_000;
/** The `settled` with which a client closes its session. */
export const CLOSED = Number.MAX_SAFE_INTEGER;

export class SessionModel<Answer> {
  timeMs = 0;
  lastId = 0;
  /** True from feature level 6 on. */
  freesClosed = false;
  sessions: ModelSession<Answer>[] = [];

  open(ttlMs: number): number {
    this.lastId += 1;
    this.sessions.push({ id: this.lastId, ttlMs, answers: new Map(), settled: 0, contactMs: this.timeMs });
    return this.lastId;
  }

  get(id: number): ModelSession<Answer> | undefined {
    return this.sessions.find((session) => session.id === id);
  }

  verdict({ session: id, sequence, settled }: Stamp): Verdict<Answer> {
    const session = this.get(id);
    if (session === undefined) return { kind: 'refused', code: 'SESSION_EXPIRED' };
    session.contactMs = this.timeMs;
    session.settled = Math.max(session.settled, settled);
    if (settled === CLOSED && this.freesClosed) {
      this.sessions = this.sessions.filter((one) => one !== session);
      return { kind: 'refused', code: 'SEQUENCE_SETTLED' };
    }
    if (sequence < 1) return { kind: 'refused', code: 'INVALID_SEQUENCE' };
    if (sequence <= session.settled) return { kind: 'refused', code: 'SEQUENCE_SETTLED' };
    const answer = session.answers.get(sequence);
    if (answer !== undefined) return { kind: 'again', answer };
    for (let before = session.settled + 1; before < sequence; before += 1) {
      if (!session.answers.has(before)) return { kind: 'refused', code: 'SEQUENCE_GAP' };
    }
    return { kind: 'apply' };
  }

  keep({ session: id, sequence }: Stamp, answer: Answer): void {
    this.get(id)?.answers.set(sequence, answer);
  }

  /** Advances cluster time and returns the IDs of the sessions that expired, or that were closed at a lower level. */
  pass(ms: number): number[] {
    this.timeMs = Math.max(this.timeMs, Math.min(ms, this.timeMs + PERIOD_MS));
    const over = this.sessions.filter(
      ({ contactMs, ttlMs, settled }) =>
        this.timeMs > contactMs + ttlMs + PERIOD_MS || (this.freesClosed && settled === CLOSED),
    );
    this.sessions = this.sessions.filter((session) => !over.includes(session));
    return over.map(({ id }) => id);
  }

  /** Returns each session's state, with the sequence numbers whose replies must be kept. */
  kept(): (readonly [id: number, settled: number, contactMs: number, sequences: readonly number[]])[] {
    return this.sessions.map(({ id, settled, contactMs, answers }) => {
      return [id, settled, contactMs, [...answers.keys()].filter((sequence) => sequence > settled)] as const;
    });
  }
}
