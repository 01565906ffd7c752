/** Mutants of `outageGrace`, in the client and in the leader. */
import { outageWith } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

const LEADER_TEST = 'test/server/node/lease/outage-grace.slow.test.ts';
const STEAL = { outage: 'members down', hasSteal: true, returnsEarly: true, ttl: 4_000, outageGrace: 120_000 } as const;

export const OUTAGE_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'outage: lock at risk passes assertHeld',
    focus: outageWith({ outage: 'none', fault: 'isolated', hasSteal: false, returnsEarly: false }),
    hazard: 'An isolated holder works beside its successor.',
    replacements: [
      {
        file: 'client/api/lease.ts',
        find: 'throw this.isLapsed ? inGrace(this.id) : renewedLate(this.id);',
        replace: 'return;',
      },
    ],
  },
  {
    name: 'outage: holder with both options relies on its TTL',
    focus: outageWith({
      releaseOnDisconnect: true,
      hasUnseenClose: true,
      outage: 'none',
      fault: 'isolated',
      hasSteal: false,
    }),
    hazard: 'After a close that the holder does not see, it passes assertHeld beside its successor.',
    replacements: [
      { file: 'client/core/lease-deadline.ts', find: 'Math.max(reconnectMs, WITNESS_DELAY_MS)', replace: 'Infinity' },
    ],
  },
  {
    name: 'outage: grace with both options starts after the TTL',
    focus: outageWith({
      releaseOnDisconnect: true,
      hasUnseenClose: true,
      outage: 'none',
      fault: 'isolated',
      hasSteal: false,
      returnsEarly: false,
    }),
    hazard: 'After a close that the holder does not see, it runs beside its successor for longer than its outageGrace.',
    replacements: [
      {
        file: 'client/core/lease-deadline.ts',
        find: 'Math.min(this.expiresAt, takeoverAt)',
        replace: 'this.expiresAt',
      },
    ],
  },
  {
    name: 'outage: renewal confirms the locks of a lease',
    focus: outageWith({ ...STEAL, fault: 'isolated' }),
    hazard: 'A lock that was stolen during the grace is held again.',
    replacements: [{ file: 'client/api/outage-grace.ts', find: 'checked < lapses', replace: 'checked < 0' }],
  },
  {
    name: 'outage: late grant is not confirmed',
    focus: outageWith({ ...STEAL, fault: 'suspended' }),
    hazard: 'A callback starts under a stolen lock, whose response has arrived after the confirmation of its lease.',
    replacements: [
      {
        file: 'client/recipes/locks/acquire.ts',
        find: 'if (lease.hasLapsedSince(lapses))',
        replace: 'if (lease.isInGrace)',
      },
    ],
  },
  {
    name: 'outage: leader always waits for the whole grace',
    focus: outageWith({ outage: 'members down', fault: 'killed', hasSteal: false }),
    hazard: 'A dead holder blocks its lock although the other clients have returned.',
    replacements: [{ file: 'node/lease/lease-keeper.ts', find: 'Math.min(wanted, ', replace: 'Math.max(wanted, ' }],
  },
  {
    name: 'outage: leader does not wait for clients',
    focus: outageWith({ outage: 'clients cut off', fault: 'none', outageGrace: 120_000 }),
    hazard: 'Live holders lose their locks while no client reaches the cluster.',
    replacements: [
      { file: 'node/lease/lease-keeper.ts', find: 'Math.min(wanted, ', replace: 'Math.min(now, wanted, ' },
    ],
  },
  {
    name: 'outage: a large fleet gets only a TTL to reconnect',
    focus: outageWith({ outage: 'clients cut off' }),
    test: { file: LEADER_TEST, title: 'waits for a slow return after a proxy restart' },
    hazard: 'After the restart of a proxy, live holders lose their locks while their handshakes wait.',
    replacements: [{ file: 'node/lease/outages.ts', find: 'Math.max(ttlMs, reconnectMs)', replace: 'ttlMs' }],
  },
  {
    name: 'outage: the first reconnect ends the restart of a proxy',
    focus: outageWith({ outage: 'clients cut off' }),
    test: { file: LEADER_TEST, title: 'waits although its last renewal followed' },
    hazard: 'Live holders lose their locks if the proxy closes their connections last.',
    replacements: [{ file: 'node/lease/outages.ts', find: ' - reconnectMs * CLOSING_SHARE', replace: '' }],
  },
  {
    name: 'outage: each election restarts the wait for a fleet',
    focus: outageWith({ outage: 'clients cut off' }),
    test: { file: LEADER_TEST, title: 'expires a TTL after an election' },
    hazard: 'After an election in a healthy cluster, a dead holder keeps its locks for up to 30 s.',
    replacements: [
      { file: 'node/lease/outages.ts', find: 'Math.min(connectedAt, deadline - ttlMs)', replace: 'deadline - ttlMs' },
    ],
  },
  {
    name: 'outage: witness may respond before a series of disconnects ends',
    focus: outageWith({ releaseOnDisconnect: true, outage: 'balancer restart', fault: 'none', outageGrace: 120_000 }),
    hazard: 'A load balancer that closes its connections one after another moves the locks of live holders.',
    replacements: [
      {
        file: 'node/lease/disconnects.ts',
        find: 'Math.max(grace.endedAt, seriesEndsAt)',
        replace: 'Math.min(grace.endedAt, seriesEndsAt)',
      },
    ],
  },
  {
    name: 'outage: sessions expire while leases wait',
    focus: outageWith({ outage: 'clients cut off', fault: 'killed' }),
    hazard: 'A holder keeps its lock, but its commit has an unknown outcome.',
    replacements: [{ file: 'node/propose/session-refresh.ts', find: 'info.ttlMs / 2', replace: 'info.ttlMs * 2' }],
  },
];
