import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../server/lib/random.ts';
import { RAFT_DEFAULTS } from '../../../server/raft/config.ts';
import { Raft } from '../../../server/raft/raft.ts';
import { ReadRounds, readToken } from '../../../server/raft/read-index.ts';

const VOTERS = [1n, 2n, 3n, 4n, 5n];
const SELF = 1n;

function confirmed(rounds: ReadRounds, voters: readonly bigint[] = VOTERS): readonly string[] {
  return rounds.takeConfirmed(voters, SELF).map(({ from, token, index }) => `${from}/${token}@${index}`);
}

describe('ReadIndex rounds', () => {
  test('a round is confirmed once, by a quorum that includes the leader', () => {
    const rounds = new ReadRounds();
    rounds.start({ from: SELF, token: 7 }, 10);
    expect(confirmed(rounds)).toEqual([]);
    rounds.answered(2n, rounds.newest);
    expect(confirmed(rounds)).toEqual([]);
    rounds.answered(3n, rounds.newest);
    expect(confirmed(rounds)).toEqual(['1/7@10']);
    expect(confirmed(rounds)).toEqual([]);
    expect(rounds.newest).toBe(0);
  });

  test('repeated responses from one member count once', () => {
    const rounds = new ReadRounds();
    rounds.start({ from: SELF, token: 7 }, 10);
    for (let time = 0; time < 5; time += 1) rounds.answered(2n, 1);
    expect(confirmed(rounds)).toEqual([]);
  });

  test('a response to a later round also confirms earlier rounds, each at its own index', () => {
    const rounds = new ReadRounds();
    rounds.start({ from: SELF, token: 1 }, 10);
    rounds.start({ from: 2n, token: 1 }, 12);
    rounds.start({ from: SELF, token: 3 }, 12);
    rounds.answered(2n, 2);
    rounds.answered(3n, 3);
    expect(confirmed(rounds)).toEqual(['1/1@10', '2/1@12']);
    expect(rounds.waiting).toBe(1);
  });

  test('a response to an earlier round does not affect a later round', () => {
    const rounds = new ReadRounds();
    rounds.start({ from: SELF, token: 1 }, 10);
    const first = rounds.newest;
    for (const id of [2n, 3n]) rounds.answered(id, first);
    expect(confirmed(rounds)).toEqual(['1/1@10']);
    rounds.start({ from: SELF, token: 2 }, 11);
    for (const id of VOTERS) rounds.answered(id, first);
    expect(confirmed(rounds)).toEqual([]);
    for (const id of [2n, 3n]) rounds.answered(id, rounds.newest);
    for (const id of [2n, 3n]) rounds.answered(id, first);
    expect(confirmed(rounds)).toEqual(['1/2@11']);
  });

  test('only responses from current voters count toward the quorum that confirms a read', () => {
    const rounds = new ReadRounds();
    rounds.start({ from: SELF, token: 1 }, 10);
    for (const id of [4n, 5n, 6n, 7n]) rounds.answered(id, 1);
    expect(confirmed(rounds, [1n, 2n, 3n])).toEqual([]);
    rounds.answered(3n, 1);
    expect(confirmed(rounds, [1n, 2n, 3n])).toEqual(['1/1@10']);
  });

  test('a leader that is no longer a voter does not count itself toward the read quorum', () => {
    const rounds = new ReadRounds();
    rounds.start({ from: SELF, token: 1 }, 10);
    rounds.answered(2n, 1);
    expect(confirmed(rounds, [2n, 3n])).toEqual([]);
    rounds.answered(3n, 1);
    expect(confirmed(rounds, [2n, 3n])).toEqual(['1/1@10']);
  });
});

describe("ReadIndex requests that wait for a new leader's first commit", () => {
  test('are deduplicated and then share one heartbeat round', () => {
    const rounds = new ReadRounds();
    rounds.hold({ from: SELF, token: 1 });
    rounds.hold({ from: 2n, token: 1 });
    rounds.hold({ from: 2n, token: 1 });
    expect([rounds.waiting, rounds.newest]).toEqual([2, 0]);
    expect(rounds.startHeld(10)).toBe(true);
    expect(rounds.startHeld(11)).toBe(false);
    for (const id of [2n, 3n]) rounds.answered(id, rounds.newest);
    expect(confirmed(rounds)).toEqual(['1/1@10', '2/1@10']);
  });
});

describe("dropping a leader's pending ReadIndex rounds", () => {
  test('discards all pending reads, and returns the IDs of local reads but not of those from followers', () => {
    const rounds = new ReadRounds();
    rounds.hold({ from: SELF, token: 1 });
    rounds.start({ from: SELF, token: 2 }, 10);
    rounds.start({ from: 2n, token: 3 }, 10);
    expect(rounds.drop(SELF)).toEqual([1, 2]);
    expect([rounds.waiting, rounds.newest]).toEqual([0, 0]);
    expect(rounds.drop(SELF)).toEqual([]);
  });

  test('does not reuse round numbers, so stale responses confirm nothing', () => {
    const rounds = new ReadRounds();
    rounds.start({ from: SELF, token: 1 }, 10);
    const before = rounds.newest;
    rounds.drop(SELF);
    rounds.start({ from: SELF, token: 2 }, 20);
    expect(rounds.newest).toBeGreaterThan(before);
    for (const id of VOTERS) rounds.answered(id, before);
    expect(confirmed(rounds)).toEqual([]);
  });
});

describe('read tokens', () => {
  test('are distinct safe integers while the read count and the boot count wrap', () => {
    const around = (limit: number): number[] => [limit - 1, limit, limit + 1];
    const tokens = around(2 ** 21).flatMap((boot) => around(2 ** 32).map((count) => readToken(boot, count)));
    expect(new Set(tokens.filter(Number.isSafeInteger)).size).toBe(9);
  });

  test('differ from the first tokens of the next start after the read count has wrapped', () => {
    expect(readToken(1, 2 ** 32 + 1)).not.toBe(readToken(2, 1));
  });

  test('let a member read after 2^21 starts', () => {
    const start = { term: 0, index: 0, conf: { voters: VOTERS, learners: [] } };
    const disk = { hardState: { term: 0, vote: 0n, commit: 0 }, start, entries: [], appliedIndex: 0 };
    const raft = new Raft({ ...RAFT_DEFAULTS, id: SELF, boot: 2 ** 21 }, disk, seededRandom(1));
    const envelope = { from: 2n, to: SELF, term: 1 };
    raft.step({ type: 'heartbeat', ...envelope, commit: 0, readToken: 0 });
    const token = raft.requestRead() ?? expect.unreachable();
    raft.step({ type: 'readIndexResponse', ...envelope, token, index: 1 });
    expect(raft.ready()?.reads).toEqual([{ token, index: 1 }]);
  });
});
