/** Elections after the transport has reported the leader's exit. */
import { describe, expect, test } from 'vitest';
import { TEST_SETTINGS } from './raft-cluster.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

const { electionTicks } = TEST_SETTINGS;
const three = (more = '') => new ScriptedCluster(`cluster voters=(1 2 3)\nelect 1\nrun 1\n${more}`);
const tick = (scenario: ScriptedCluster, id: bigint, times: number) => {
  for (let count = 0; count < times; count += 1) scenario.cluster.tick(id);
  scenario.cluster.pumpAll();
};

describe("early election after the leader's process exits", () => {
  test('the voter with the lowest ID becomes leader after one tick, without an election timeout', () => {
    const scenario = three('crash 1\nexited 2 1\nexited 3 1\nrun 1');
    expect(scenario.roles()).toEqual(['leader/2', 'follower/2']);
  });

  test('the next voter in ID order wins if the lowest-ID voter, which campaigns first, has an outdated log', () => {
    const scenario = three('quiet propose 1 a\ndrop to=2\nquiet deliver to=3\ncrash 1\nexited 2 1\nexited 3 1\nrun 2');
    expect(scenario.roles()).toEqual(['preCandidate/1', 'follower/1']);
    scenario.run('run 1');
    expect(scenario.roles()).toEqual(['follower/2', 'leader/2']);
  });

  test('simultaneous pre-votes do not split the vote', () => {
    const scenario = three('crash 1\nexited 2 1\nexited 3 1');
    tick(scenario, 3n, 3);
    tick(scenario, 2n, 1);
    expect(scenario.roles()).toEqual(['preCandidate/1', 'preCandidate/1']);
    scenario.run('quiet stabilize');
    expect(scenario.roles()).toEqual(['leader/2', 'follower/2']);
  });

  test('a new leader is elected after the normal election timeout if one of two survivors misses the exit', () => {
    const scenario = three('quiet propose 1 a\ndrop to=3\nquiet deliver to=2\ncrash 1\nexited 2 1');
    scenario.run(`run ${electionTicks + 4}`);
    expect(scenario.roles()).toEqual(['leader/2', 'follower/2']);
  });

  test('a lone survivor falls back to the normal rate of one pre-vote per election timeout', () => {
    const scenario = three(`crash 1\ncrash 3\nexited 2 1\nrun ${2 * electionTicks}`);
    tick(scenario, 2n, electionTicks);
    expect(scenario.inFlight('voteRequest').filter(({ to }) => to === 3n)).toHaveLength(1);
  });
});

describe('a healthy leader', () => {
  test("stays leader if one follower repeatedly and wrongly detects that the leader's process has exited", () => {
    const scenario = three();
    for (let round = 0; round < 3 * electionTicks; round += 1) {
      scenario.run('exited 2 1');
      tick(scenario, 2n, 1);
      scenario.run('quiet stabilize\nrun 1');
    }
    expect(scenario.status(1n)).toMatchObject({ role: 'leader', term: 1 });
  });

  test("abandons a leadership transfer and accepts proposals as soon as the target's process exits", () => {
    const scenario = three('crash 3\ntransfer 1 3\nexited 1 3\nexited 2 3');
    expect(scenario.cluster.propose(1n, new Uint8Array(1)).ok).toBe(true);
    expect(scenario.status(1n).peers.find(({ id }) => id === 3n)?.recentActive).toBe(false);
    expect(scenario.status(2n).leader).toBe(1n);
  });
});
