import { describe, expect, it } from 'vitest';
import type { Command, Stamp } from '../../../server/state/model/command.ts';
import type { Applied } from '../../../server/state/model/result.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { put } from '../../server/node/requests.ts';
import { SessionSpec } from './session-spec.ts';

type Tamper = (applied: Applied) => Applied;

const TERM = 2;
const PERIOD_MS = 10_000;
const honest: Tamper = (applied) => applied;

/**
 * Applies commands to a real state machine, and lets a test corrupt the results and choose the time between entries.
 */
class Log {
  readonly machine = StateMachine.create({ members: [] });
  readonly spec = new SessionSpec();
  #index = 0;
  #atMs = 0;

  take(
    command: Command,
    { stamp, tamper = honest, afterMs = 1 }: { stamp?: Stamp; tamper?: Tamper; afterMs?: number } = {},
  ) {
    this.#index += 1;
    this.#atMs += afterMs;
    const applied = tamper(this.machine.apply(command, TERM, this.#index, stamp));
    return this.spec.take({ index: this.#index, term: TERM, atMs: this.#atMs, command, stamp, applied });
  }

  /** Applies a write of session 1 and returns the names of the checks that it violates. */
  write(
    sequence: number,
    { settled = 0, tamper = honest }: { settled?: number; tamper?: Tamper } = {},
  ): readonly string[] {
    const { complaints } = this.take(put('a', `${sequence}`), { stamp: { session: 1, sequence, settled }, tamper });
    return complaints.map(({ checker }) => checker);
  }

  passes(
    ms: number,
    { tamper = honest, afterMs = PERIOD_MS }: { tamper?: Tamper; afterMs?: number } = {},
  ): readonly string[] {
    const { complaints } = this.take({ kind: 'clusterTime', term: TERM, ms }, { tamper, afterMs });
    return complaints.map(({ message }) => message);
  }
}

function logWithSession(ttlMs = 3000): Log {
  const log = new Log();
  expect(log.take({ kind: 'sessionOpen', clientName: '', ttlMs }).complaints).toEqual([]);
  return log;
}

const isReplay: Tamper = (applied) => ({ ...applied, isReplay: true });
const takenAnew: Tamper = ({ outcome, revision, events, writes }) => ({ outcome, revision, events, writes });

describe('the reference model of client sessions', () => {
  it('distinguishes applied, duplicate and rejected writes', () => {
    const log = logWithSession();
    const effects = [
      log.take(put('a', '1'), { stamp: { session: 1, sequence: 1, settled: 0 } }),
      log.take(put('a', '1'), { stamp: { session: 1, sequence: 1, settled: 0 } }),
      log.take(put('a', '3'), { stamp: { session: 1, sequence: 3, settled: 0 } }),
      log.take(put('a', '1'), { stamp: { session: 1, sequence: 1, settled: 1 } }),
      log.take(put('a', '4'), { stamp: { session: 1, sequence: 4, settled: 3 } }),
      log.take(put('a', '5'), { stamp: { session: 9, sequence: 1, settled: 0 } }),
      log.take(put('a', '6')),
    ];
    expect(effects.flatMap(({ complaints }) => complaints)).toEqual([]);
    expect(effects.map(({ takesEffect }) => takesEffect)).toEqual([true, false, false, false, true, false, true]);
    expect(log.spec.counts).toMatchObject({ opened: 1, writes: 2, again: 1, refused: 3 });
  });

  it('expires an idle session after its TTL, and no earlier', () => {
    const log = logWithSession();
    expect(log.passes(10_000)).toEqual([]);
    expect(log.write(1)).toEqual([]);
    expect(log.passes(20_000)).toEqual([]);
    expect(log.spec.counts.expired).toBe(0);
    expect(log.passes(30_000)).toEqual([]);
    expect(log.spec.counts.expired).toBe(1);
    expect(log.write(2)).toEqual([]);
  });

  it.each([5, 6])(
    'expects closed sessions to be deleted early only from cluster version 6 on (starting at version %d)',
    (level) => {
      const log = logWithSession();
      log.take({ kind: 'raiseLevel', level });
      expect([log.write(1), log.write(2, { settled: Number.MAX_SAFE_INTEGER }), log.write(1)]).toEqual([[], [], []]);
      expect([log.passes(1_000), log.machine.sessions.size]).toEqual([[], level === 6 ? 0 : 1]);
      log.take({ kind: 'raiseLevel', level: 6 });
      expect([log.passes(2_000), log.write(1), log.machine.sessions.size]).toEqual([[], [], 0]);
    },
  );

  it('expects a write to be rejected once its session has 1,024 unacknowledged responses', () => {
    const log = logWithSession();
    for (let sequence = 1; sequence <= 1025; sequence += 1) expect(log.write(sequence)).toEqual([]);
    expect(log.spec.counts).toMatchObject({ writes: 1024, refused: 1 });
  });
});

describe('the reference model of client sessions detects', () => {
  it('a retried write that is applied twice', () => {
    const log = logWithSession();
    log.write(1);
    const revision = log.machine.revision;
    expect(log.write(1, { tamper: takenAnew })).toEqual(['session-once']);
    const event = { type: 'put', revision: { main: revision + 1, sub: 0 } } as unknown as Applied['events'][number];
    expect(log.write(1, { tamper: (applied) => ({ ...applied, events: [event] }) })).toEqual(['session-once']);
  });

  it('a new write that is treated as a duplicate', () => {
    expect(logWithSession().write(1, { tamper: isReplay })).toEqual(['session-once']);
  });

  it('a write that is applied out of sequence or without a session', () => {
    const ok: Tamper = (applied) => ({ ...applied, outcome: { ok: true, result: { kind: 'void' } } });
    const log = logWithSession();
    expect(log.write(2, { tamper: ok })).toEqual(['session-once']);
    expect(new Log().write(1, { tamper: ok })).toEqual(['session-once']);
  });

  it('a retry whose response differs from the original response', () => {
    const log = logWithSession();
    log.write(1);
    log.take(put('b', 'x'));
    const later: Tamper = (applied) => ({ ...applied, revision: log.machine.revision });
    expect(log.write(1, { tamper: later })).toEqual(['session-reply']);
    const other: Tamper = (applied) => ({ ...applied, outcome: { ok: true, result: { kind: 'void' } } });
    expect(log.write(1, { tamper: other })).toEqual(['session-reply']);
    const lost: Tamper = (applied) => ({ ...applied, outcome: { ok: false, code: 'REPLY_TOO_OLD', detail: '' } });
    expect(log.write(1, { tamper: lost })).toEqual([]);
  });

  it('a session that expires early or late', () => {
    const ended = (...expired: number[]): Tamper => {
      return (applied) => ({ ...applied, outcome: { ok: true, result: { kind: 'clusterTime', expired } } });
    };
    expect(logWithSession().passes(10_000, { tamper: ended(1) })).toEqual([
      'entry 2/2, clusterTime: ended sessions [1], and should have ended []',
    ]);
    const log = logWithSession();
    log.passes(10_000);
    expect(log.passes(20_000, { tamper: ended() })).toEqual([
      'entry 2/3, clusterTime: ended sessions [], and should have ended [1]',
    ]);
  });

  it('a session expiry clock that runs ahead of real time', () => {
    const log = logWithSession();
    expect(log.passes(10_000, { afterMs: 10 })).toEqual([]);
    expect(log.passes(20_000, { afterMs: 10 })[0]).toMatch(/the cluster's time is 20000, 199\d\d ms ahead/);
  });
});
