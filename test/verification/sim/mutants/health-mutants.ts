/** Mutants of the rules by which a member reports its health and steps aside. */
import { TWO_SLOW_LEADERS_SEEDS_FROM } from '../plan/draw-failover.ts';
import { failoverWith } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

const HEARTBEATS = 'rpc/call/heartbeats.ts';
const SERVING = 'node/health/serving.ts';
const SLOW = 'node/health/slow-members.ts';
const HEARTBEATS_TEST = 'test/server/rpc/call/heartbeats.slow.test.ts';

export const HEALTH_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'health: no periodic heartbeats',
    focus: failoverWith('paused clients'),
    hazard: 'Clients suspect every member whose stream is idle.',
    replacements: [{ file: HEARTBEATS, find: 'intervalTicks === 0', replace: 'intervalTicks < 0' }],
  },
  {
    name: 'health: heartbeats always report serving',
    focus: failoverWith('cut', 'follower'),
    hazard: 'Clients stay with a member that is cut off from its peers.',
    replacements: [
      { file: HEARTBEATS, find: 'WIRE_STATES[member.servingState]', replace: "WIRE_STATES[member && 'serving']" },
    ],
  },
  {
    name: 'health: follower ignores a one-way cut',
    focus: failoverWith('outbound cut', 'follower'),
    hazard: 'A follower accepts writes that it cannot forward.',
    replacements: [{ file: SERVING, find: 'isCutOff ? -Infinity', replace: 'isCutOff && false ? -Infinity' }],
  },
  {
    name: 'health: follower ignores a silent leader',
    focus: failoverWith('inbound cut', 'follower'),
    hazard: 'A follower that receives no entries keeps its watchers.',
    replacements: [
      { file: SERVING, find: '!this.#isRecent(this.#contactAt)', replace: 'this.#contactAt === -Infinity' },
    ],
  },
  {
    name: 'health: follower ignores its lag',
    focus: failoverWith('hung disk', 'follower'),
    hazard: 'A follower with a hung disk keeps its watchers.',
    replacements: [{ file: SERVING, find: 'lagMs >= lagMsMax', replace: 'lagMs >= 100 * lagMsMax' }],
  },
  {
    name: 'health: follower ignores its slow disk',
    focus: failoverWith('slow disk', 'follower'),
    hazard: 'A follower that delays every event stays ready.',
    replacements: [{ file: SERVING, find: ' || this.#view?.isSlow === true', replace: '' }],
  },
  {
    name: 'health: follower ignores its slow event loop',
    focus: failoverWith('slow event loop', 'follower'),
    hazard: 'Clients stay with a follower that delays their events by seconds.',
    replacements: [{ file: SLOW, find: ', this.#eventLoop.sustainedMs(this.#tickAt)', replace: '' }],
  },
  {
    name: 'health: election makes members unready',
    focus: failoverWith('freeze', 'leader'),
    hazard: 'A balancer removes all members during a normal election.',
    replacements: [
      { file: SERVING, find: '< READY_ELECTIONS * this.#options.electionMs', replace: '< this.#options.heartbeatMs' },
    ],
  },
  {
    name: 'health: lagging member keeps its streams',
    focus: failoverWith('hung disk', 'follower'),
    hazard: "The watches of etcd's clients stall until the disk is repaired.",
    replacements: [{ file: 'rpc/call/leader-loss.ts', find: '!isLagging && !subscription', replace: '!subscription' }],
  },
  {
    name: 'health: leader with a slow disk stays',
    focus: failoverWith('slow disk', 'leader'),
    hazard: 'One slow disk delays all writes.',
    replacements: [{ file: SLOW, find: 'this.#disk.sustainedMs(now)', replace: 'Number(0)' }],
  },
  {
    name: 'health: leader with a slow event loop stays',
    focus: failoverWith('slow event loop', 'leader'),
    hazard: 'One overloaded machine delays all requests.',
    replacements: [{ file: SLOW, find: 'this.#eventLoop.sustainedMs(now)', replace: 'Number(0)' }],
  },
  {
    name: 'health: leader hands over to an equally slow member',
    focus: failoverWith('all disks slow'),
    hazard: 'An election adds to the delay when all disks are slow.',
    replacements: [{ file: SLOW, find: '* SLOWER_FACTOR <= delayMs', replace: '/ SLOWER_FACTOR <= delayMs' }],
  },
  {
    name: 'health: successor of a slow leader has no probation',
    focus: failoverWith('overload'),
    hazard: 'Leadership circles under a load that slows down any leader.',
    replacements: [{ file: SLOW, find: 'PROBATION_ELECTIONS = 15', replace: 'PROBATION_ELECTIONS = 0' }],
  },
  {
    name: 'health: probation of a slow successor never ends',
    focus: { from: TWO_SLOW_LEADERS_SEEDS_FROM, isNarrow: true },
    hazard: 'A second slow disk delays all writes, although a majority is fast.',
    replacements: [{ file: SLOW, find: ' && now < this.#probationEndsAt', replace: '' }],
  },
  {
    name: 'health: member with a hung disk campaigns',
    focus: failoverWith('election beside a hung disk', 'follower'),
    hazard: 'A member that cannot request votes raises its term, and aborts the pre-votes of the others.',
    replacements: [{ file: 'raft/candidate.ts', find: ' && core.log.stableIndex === core.log.lastIndex', replace: '' }],
  },
  {
    name: 'health: waiting stream ignores the serving state',
    focus: failoverWith('no quorum'),
    test: { file: HEARTBEATS_TEST, title: 'holds a stream that requires a leader' },
    hazard: 'A watch that opened during an election starts only at the next heartbeat.',
    replacements: [
      { file: HEARTBEATS, find: 'if (this.#waiting.size > 0) clock.defer(() => this.#startWaiting());', replace: '' },
    ],
  },
  {
    name: 'health: waiting stream misses a short election',
    focus: failoverWith('crash', 'leader'),
    test: { file: HEARTBEATS_TEST, title: 'holds a stream that requires a leader' },
    hazard: 'A watch that opened during an election waits for its timeout.',
    replacements: [
      { file: HEARTBEATS, find: '      this.#startWaiting();\n      this.#tick +=', replace: '      this.#tick +=' },
    ],
  },
  {
    name: 'health: heartbeat interval is fixed',
    focus: failoverWith('freeze', 'leader'),
    test: { file: HEARTBEATS_TEST, title: 'limits its rate with many streams' },
    hazard: 'Heartbeats to thousands of idle clients use up the CPU time of a member.',
    replacements: [{ file: HEARTBEATS, find: 'ticks * HEARTBEAT_MS', replace: 'HEARTBEAT_MS' }],
  },
  {
    name: 'health: candidate campaigns again before its vote is durable',
    focus: failoverWith('election beside a hung disk', 'follower'),
    test: { file: 'test/server/node/hung-disk-election.test.ts', title: 'ends although that member cannot save' },
    hazard: 'A member whose disk hangs with a fully saved log raises its term at every timeout.',
    replacements: [{ file: 'raft/candidate.ts', find: '!core.votes.has(core.id)', replace: 'core.votes.size < 0' }],
  },
];
