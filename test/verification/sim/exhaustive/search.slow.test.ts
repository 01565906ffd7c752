/**
 * Checks that mutants yield shortest counterexamples, and compares each of the search's three optimizations with an
 * unoptimized search.
 */
import { describe, expect, test } from 'vitest';
import type { Message, NodeId } from '../../../../server/raft/types.ts';
import type { DiskImage } from '../../../server/raft/fake-disk.ts';
import type { Bounds } from './bounds.ts';
import {
  CREDULOUS_LEADER,
  DOUBLE_COUNTING_CANDIDATE,
  EAGER_LEADER,
  FORGETFUL_DISK,
  HASTY_DRIVER,
  LYING_DISK,
  SOUND,
  withoutDurabilityCheck,
} from './builds.ts';
import { searched, STATES_MAX, STILL } from './fixture.ts';
import type { History } from './histories.ts';
import type { LivingInput } from './input.ts';
import { type MemberGraph, type MemberState, inputsTo } from './member-graph.ts';
import { Search, type SearchResult } from './search.ts';
import { formatViolation } from './trace.ts';

describe('the Raft model checker with an injected bug', () => {
  const elections = { campaigns: 2, crashes: 1 } as const;
  test.each([
    {
      name: 'a vote that is sent before fsync',
      build: HASTY_DRIVER,
      bounds: elections,
      violation: 'a vote leaves before it is durable',
    },
    {
      name: 'an unsafe commit if messages are sent before fsync',
      build: withoutDurabilityCheck(HASTY_DRIVER),
      bounds: elections,
      violation: 'committed without a durable quorum',
    },
    {
      name: 'a disk that forgets votes',
      build: FORGETFUL_DISK,
      bounds: elections,
      violation: 'a vote leaves before it is durable',
    },
    {
      name: 'an unsafe commit if the disk ignores fsync',
      build: withoutDurabilityCheck(LYING_DISK),
      bounds: elections,
      violation: 'committed without a durable quorum',
    },
    {
      name: 'a leader that counts its own log before that is durable',
      build: EAGER_LEADER,
      bounds: { opening: 'led', proposals: 1 } as const,
      violation: 'an entry is applied before it is saved',
    },
    {
      name: 'a leader that counts acknowledgements of earlier terms',
      build: CREDULOUS_LEADER,
      bounds: { opening: 'led', elections: 'forced', campaigns: 1, proposals: 1, crashes: 1 } as const,
      violation: 'committed without a durable quorum',
    },
    {
      name: 'a candidate that counts every vote twice',
      build: DOUBLE_COUNTING_CANDIDATE,
      bounds: { voters: 4, elections: 'forced', campaigns: 2 } as const,
      violation: 'two leaders in one term',
    },
  ])('detects $name', ({ build, bounds, violation }) => {
    const { result } = searched(bounds, build);
    expect(result.violation?.message).toContain(violation);
    // The correct build has no violation within the same number of states.
    expect(searched(bounds, SOUND, result.states).result.violation).toBeUndefined();
  });

  test('prints the shortest trace in which a vote lost in a crash leads to two leaders', () => {
    const { search, result } = searched(elections, withoutDurabilityCheck(FORGETFUL_DISK));
    const trace = result.violation === undefined ? [] : formatViolation(search.graph, result.violation);
    expect(trace.filter((line) => /^ *\d+\./.test(line))).toHaveLength(15);
    expect(trace[0]).toBe('  1. 1 starts an election');
    expect(trace).toContain(' 11. 3 crashes, loses what was not synced, and starts again');
    expect(trace.filter((line) => line.trim() === 'is leader in term 1')).toHaveLength(2);
    expect(trace.at(-1)).toBe('Broken: two leaders in one term (term=1 one=1 other=2)');
  });
});

describe('state space reduction in the Raft model checker', () => {
  test.each([
    { name: 'an election, a crash and a duplicate', bounds: { campaigns: 1, crashes: 1, duplicates: 1 } },
    {
      name: 'a second leader and a crash',
      bounds: { opening: 'led', elections: 'forced', campaigns: 1, crashes: 1 } as const,
    },
  ])('dropping obsolete messages loses no reachable member state: $name', ({ bounds }) => {
    const dropping = reached(bounds, true);
    const keeping = reached(bounds, false);
    expect([dropping.isComplete, keeping.isComplete]).toEqual([true, true]);
    expect(dropping.states).toBeLessThan(keeping.states);
    expect(dropping.facts.size).toBeGreaterThan(200);
    expect(dropping.facts).toEqual(keeping.facts);
  });

  test('member states with equal fingerprints have equal successors', () => {
    const { graph } = searched({ campaigns: 2, proposals: 1, crashes: 1 }, SOUND, 20_000).search;
    let compared = 0;
    for (const state of graph.states.slice(0, 300)) {
      for (const [number, { to }] of state.steps) {
        const input = graph.inputs[number];
        const isFirstWay = to.last?.from === state && to.last.input === input;
        if (input === undefined || input.kind === 'crash' || isFirstWay) continue;
        for (const [nextNumber, next] of to.steps) {
          const nextInput = graph.inputs[nextNumber];
          if (nextInput === undefined || nextInput.kind === 'crash') continue;
          const { number: played } = graph.play(state.id, state.image, [...inputsTo(state), input, nextInput]);
          expect(played).toBe(next.to.number);
          compared += 1;
        }
      }
    }
    expect(compared).toBeGreaterThan(1000);
  });

  test('permuting the member IDs does not change behavior (symmetry)', () => {
    const { graph } = searched({ campaigns: 2, proposals: 1, crashes: 1 }, SOUND, 20_000).search;
    const states = graph.states.slice(0, 400);
    for (const state of states) expect(factsOf(renamed(graph, state))).toBe(factsOf(state, rename));
  });
});

function reached(bounds: Partial<Bounds>, dropsSpent: boolean): SearchResult & { readonly facts: ReadonlySet<string> } {
  const facts = new Set<string>();
  const onState = (members: readonly MemberState[], { leaders, committed }: History) => {
    const past = `${[...leaders].join(' ')}; ${committed.map(({ entry, inTerm }) => `${entry} in ${inTerm}`).join(', ')}`;
    facts.add([past, ...members.map((member) => factsOf(member))].join('\n'));
  };
  const options = { bounds: { ...STILL, ...bounds }, build: SOUND, statesMax: STATES_MAX, dropsSpent, onState };
  return { ...new Search(options).run(), facts };
}

/** Serializes the parts of a member's state that the invariants depend on. */
function factsOf(member: MemberState, name: (id: NodeId) => NodeId = (id) => id): string {
  const { id, role, term, commitIndex, log, durable } = member;
  return [
    `${name(id)} ${role} ${term} commit=${commitIndex} ${log.entries.join(', ')}`,
    `durable: ${durable.term} ${name(durable.vote)} ${durable.log.entries.join(', ')}`,
  ].join('; ');
}

function rename(id: NodeId): NodeId {
  return id === 0n ? 0n : (id % 3n) + 1n;
}

function renamed(graph: MemberGraph, state: MemberState): MemberState {
  const { hardState } = state.image;
  const image: DiskImage = { ...state.image, hardState: { ...hardState, vote: rename(hardState.vote) } };
  return graph.play(rename(state.id), image, inputsTo(state).map(renamedInput));
}

function renamedInput(input: LivingInput): LivingInput {
  if (input.kind !== 'deliver') return input;
  const message: Message = { ...input.message, from: rename(input.message.from), to: rename(input.message.to) };
  return { ...input, message };
}
