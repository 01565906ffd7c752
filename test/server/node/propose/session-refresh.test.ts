import { expect, it } from 'vitest';
import { SessionRefresh } from '../../../../server/node/propose/session-refresh.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../../../server/state/session/session-limits.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';

const HOUR_MS = 3_600_000;

it('SessionRefresh keeps an idle session for a day, and no longer', () => {
  const machine = StateMachine.create({ members: [] });
  machine.apply({ kind: 'sessionOpen', clientName: 'dead', ttlMs: 300_000 });
  const refresh = new SessionRefresh({
    raft: { proposeOwn: () => ({ ok: true, id: { term: 1, index: 1 } }) },
    sessions: () => machine.sessions,
    encode(command, { stamp, caller }) {
      machine.apply(command, 1, 1, stamp, caller);
      return new Uint8Array();
    },
  });
  let ms = 0;
  for (; machine.sessions.size > 0 && ms < 25 * HOUR_MS; ms += CLUSTER_TIME_PERIOD_MS) {
    machine.apply({ kind: 'clusterTime', term: 1, ms }, 1);
    refresh.tick(ms);
  }
  expect(Math.floor(ms / HOUR_MS)).toBe(24);
});
