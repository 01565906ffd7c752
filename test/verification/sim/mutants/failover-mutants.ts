/** Mutants of the SDK's liveness rule and failover. */
import { failoverWith, fleetWith } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

const FAILOVER = 'client/calls/failover/failover.ts';
const LINK = 'client/calls/failover/link.ts';
const POLICY = 'client/core/connection-policy.ts';
const MANAGER = 'client/calls/failover/connection-manager.ts';
const RENEWALS = 'client/calls/stream/renewal-streams.ts';
const BAD_MEMBER_TEST = 'test/client/calls/failover/bad-member.long.test.ts';
const MANAGER_TEST = 'test/client/calls/failover/connection-manager.test.ts';

export const FAILOVER_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'failover ignores silence',
    focus: failoverWith('freeze', 'follower'),
    hazard: 'A client waits for a frozen member until the stream times out.',
    replacements: [{ file: LINK, find: 'silentAt: 3,', replace: 'silentAt: Infinity,' }],
  },
  {
    name: 'failover ignores the serving state',
    focus: failoverWith('cut', 'follower'),
    hazard: 'A client stays with a member that sends heartbeats but has no leader.',
    replacements: [{ file: LINK, find: "this.#heartbeat?.state ?? 'serving'", replace: "'serving'" }],
  },
  {
    name: 'failover ignores an overdue renewal',
    focus: failoverWith('lost renewals', 'follower'),
    hazard: 'A lease expires while its member reports that it is serving.',
    replacements: [{ file: LINK, find: 'this.#isOverdue = isOverdue;', replace: 'this.#isOverdue &&= isOverdue;' }],
  },
  {
    name: 'failover reuses the connection',
    focus: failoverWith('cut', 'follower'),
    hazard: 'Behind one address, each new stream reaches the bad member again.',
    replacements: [{ file: MANAGER, find: 'return this.#dial(step)', replace: 'return this.to(step.address)' }],
  },
  {
    name: 'failover waits for each dial',
    focus: failoverWith('freeze', 'follower'),
    hazard: 'A dial that reaches the bad member again costs a whole timeout.',
    replacements: [
      {
        file: POLICY,
        find: 'Math.min(PATIENCE_MS, delayMsMax, hadHeartbeats === true ? this.#intervalMs : Infinity)',
        replace: 'Math.min(3_000, delayMsMax, hadHeartbeats === true ? 3_000 : Infinity)',
      },
    ],
  },
  {
    name: 'failover does not back off',
    focus: failoverWith('no quorum'),
    hazard: 'Clients flood a cluster that has lost its quorum with connections.',
    replacements: [{ file: POLICY, find: 'DELAY_MS_MAX = 8_000', replace: 'DELAY_MS_MAX = 250' }],
  },
  {
    name: 'failover closes the old stream first',
    focus: failoverWith('slow network'),
    hazard: 'A false suspicion discards the responses that are on their way.',
    replacements: [
      {
        file: FAILOVER,
        find: '    this.#makeRoom();',
        replace: '    this.#makeRoom();\n    this.#remove(this.#current);',
      },
    ],
  },
  {
    name: 'failover keeps its candidates',
    focus: failoverWith('no quorum'),
    hazard: 'Every search leaves connections open.',
    replacements: [
      {
        file: FAILOVER,
        find: 'if (owner !== this.#current && owner !== this.#wanted)',
        replace: 'if (owner.link.isClosed)',
      },
    ],
  },
  {
    name: 'failover counts a pause of the client as silence',
    focus: failoverWith('paused clients'),
    hazard:
      'A client whose event loop has stalled suspects a healthy member, if one late check also counts as silence.',
    replacements: [
      {
        file: 'client/calls/failover/patient-timer.ts',
        find: 'const STALL_MS = 100;',
        replace: 'const STALL_MS = Infinity;',
      },
      {
        file: LINK,
        find: 'checkMs: 150, probeAt: Infinity, silentAt: 3',
        replace: 'checkMs: 450, probeAt: Infinity, silentAt: 1',
      },
    ],
  },
  {
    name: 'failover is hidden from client.state',
    focus: failoverWith('freeze', 'follower'),
    test: { file: BAD_MEMBER_TEST, title: 'shows a stale watch' },
    hazard: 'A client reports that it is connected while its watch is stale.',
    replacements: [{ file: 'client/connect.ts', find: '? deps.openStreams.state :', replace: "? 'connected' :" }],
  },
  {
    name: 'failover sends no renewal to a candidate',
    focus: failoverWith('lost renewals', 'follower'),
    hazard: 'A renewal that is stuck at the bad member is never repeated.',
    replacements: [
      {
        file: 'client/calls/stream/lease-keeper.ts',
        find: 'lease.isRenewing) this.#renew(lease, [stream]);',
        replace: 'lease.isRenewing && this.#streams.main.length > 1) continue;',
      },
    ],
  },
  {
    name: 'failover has no spare stream',
    focus: failoverWith('crash', 'leader'),
    test: { file: BAD_MEMBER_TEST, title: 'the spare stream keeps a bound lease' },
    hazard: 'The crash of the leader costs a live client its bound lease.',
    replacements: [{ file: RENEWALS, find: 'if (!isWanted)', replace: 'if (!isWanted || true)' }],
  },
  {
    name: 'failover accepts a spare stream to the same member',
    focus: failoverWith('crash', 'leader'),
    hazard: 'The crash of one member breaks both streams of a bound lease.',
    replacements: [
      {
        file: RENEWALS,
        find: ' && spare.memberId !== main.memberId && spare.connection !== main.connection',
        replace: '',
      },
    ],
  },
  {
    name: 'failover leaves a balancer after one refusal',
    focus: failoverWith('crash', 'follower'),
    hazard: 'A client dials only advertised addresses that it cannot reach.',
    replacements: [{ file: POLICY, find: '? [...configured, ...advertised] :', replace: '? advertised :' }],
  },
  {
    name: 'failover keeps no stream during a long election',
    focus: failoverWith('no quorum'),
    test: { file: BAD_MEMBER_TEST, title: 'continues as soon as two members elect' },
    hazard: 'A client notices the new leader only after its backoff.',
    replacements: [{ file: FAILOVER, find: "this.open(connection, 'repeat');", replace: 'connection.retire();' }],
  },
  {
    name: 'failover accepts heartbeats instead of responses',
    focus: failoverWith('lost renewals', 'follower'),
    test: { file: BAD_MEMBER_TEST, title: 'delivers heartbeats but drops its requests' },
    hazard: 'A client stays on a stream whose requests a proxy drops.',
    replacements: [{ file: LINK, find: 'RESPONSE_MS_MAX = 3_500', replace: 'RESPONSE_MS_MAX = Infinity' }],
  },
  {
    name: 'failover skips the first login',
    focus: failoverWith('freeze', 'follower'),
    test: { file: BAD_MEMBER_TEST, title: 'a new client logs in although' },
    hazard: 'A new client times out if its balancer chooses a frozen member.',
    replacements: [
      {
        file: 'client/calls/authenticator.ts',
        find: 'if (endpoint === undefined) timer.set(firstCheckAt);',
        replace: '',
      },
    ],
  },
  {
    name: 'failover herd: every client probes the members',
    focus: failoverWith('freeze', 'leader'),
    test: { file: BAD_MEMBER_TEST, title: 'freezes and the client knows all members' },
    hazard: 'The probes of thousands of clients delay their lease renewals.',
    replacements: [
      {
        file: 'client/calls/guard/guarded-connection.ts',
        find: ' && guard.sessions.size === 0) guard.failed(this.#inner)',
        replace: ') void guard.verify(this.#inner, 1_000)',
      },
    ],
  },
  {
    name: 'failover dials only the neighbor of a leaderless member',
    focus: failoverWith('freeze', 'follower'),
    test: { file: BAD_MEMBER_TEST, title: 'finds the majority behind an endpoint' },
    hazard: 'A client stays with a minority after a long outage.',
    replacements: [
      {
        file: POLICY,
        find: ' || triedAt(a) - triedAt(b) || byLastTry(a, b) || 0',
        replace: ' || 0 * triedAt(a) * byLastTry(a, b) || a.localeCompare(b)',
      },
    ],
  },
  {
    name: 'failover waits for stale addresses before it retries a balancer',
    focus: failoverWith('crash', 'follower'),
    test: { file: 'test/client/calls/guard/own-cluster.slow.test.ts', title: 'when its cluster returns after' },
    hazard: 'A client works again many seconds after its cluster.',
    replacements: [{ file: POLICY, find: '(isRefusing && isVacant', replace: '(isRefusing && all.length < 0' }],
  },
  {
    name: 'failover herd: streams use no established connection',
    focus: failoverWith('freeze', 'follower'),
    test: { file: BAD_MEMBER_TEST, title: 'freezes and the client knows all members' },
    hazard: 'Lease renewals wait until a member has accepted thousands of new connections.',
    replacements: [
      { file: POLICY, find: '(one.hasLinks || addresses.includes(one.address))', replace: 'isDialing(one)' },
    ],
  },
  {
    name: 'failover herd: all clients move to the leader at once',
    focus: failoverWith('freeze', 'leader'),
    test: { file: BAD_MEMBER_TEST, title: 'includes no immediate move' },
    hazard: 'The moves overload a new leader just when leases must be renewed.',
    replacements: [{ file: 'client/calls/session/leader.ts', find: 'SPREAD_FACTOR = 4', replace: 'SPREAD_FACTOR = 0' }],
  },
  {
    name: 'failover herd: all clients dial during an election',
    focus: failoverWith('freeze', 'leader'),
    test: { file: BAD_MEMBER_TEST, title: 'includes no immediate dial' },
    hazard: 'The connections of thousands of clients slow down the election.',
    replacements: [{ file: POLICY, find: 'Math.min(delayMsMax, this.spreadMs)', replace: 'Math.min(delayMsMax, 0)' }],
  },
  {
    name: 'failover herd: first dial has no minimum delay',
    focus: failoverWith('freeze', 'leader'),
    test: { file: MANAGER_TEST, title: 'spreads the first dial' },
    hazard: 'Some clients of a busy member dial before the election can end.',
    replacements: [{ file: POLICY, find: '(1 + this.#jitter)', replace: 'this.#jitter' }],
  },
  {
    name: 'failover herd: a stall extends the silence checks',
    focus: failoverWith('paused clients'),
    test: { file: 'test/client/calls/failover/link.test.ts', title: 'detects silence without extra delay' },
    hazard: 'An overloaded client leaves a frozen member too late to renew its leases.',
    replacements: [{ file: LINK, find: 'clock.now() + checkMs, 0)', replace: 'clock.now() + checkMs)' }],
  },
  {
    name: 'failover fleet: clients dial beside every slow handshake',
    focus: fleetWith({ fault: 'disconnect', route: 'one address', rate: 1 }),
    hazard: 'Further connections queue up behind the first ones.',
    replacements: [
      {
        file: POLICY,
        find: "health === 'handshaking' && !this.#silent.has(address)",
        replace: "health === 'handshaking' && address === ''",
      },
    ],
  },
  {
    name: 'failover fleet: clients abandon slow handshakes',
    focus: fleetWith({ fault: 'disconnect', clients: 24, rate: 1 }),
    hazard: 'Members spend their time on connections whose clients have gone.',
    replacements: [{ file: LINK, find: 'this.#options.hasAlternative?.() !== true', replace: 'false' }],
  },
];
