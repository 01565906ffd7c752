/** Tests when a newly started member campaigns before its first election timeout. */
import { expect, it } from 'vitest';
import { FirstElection } from '../../../server/membership/first-election.ts';
import { VirtualClock } from '../node/virtual-clock.ts';

const HEARTBEAT_MS = 100;
const ELECTION_MS = 1_000;

/** Returns the times in ms at which the member campaigned. `draw` fixes the random number (0 to 11). */
async function campaigns(
  {
    leader = () => 0n,
    connected = () => [2n, 3n],
  }: { leader?: (ms: number) => bigint; connected?: (ms: number) => bigint[] },
  draw = 0,
): Promise<readonly number[]> {
  const clock = new VirtualClock();
  const campaignTimes: number[] = [];
  const election = new FirstElection({
    node: {
      id: 1n,
      core: { conf: { voters: [1n, 2n, 3n], learners: [] } } as never,
      get leader() {
        return leader(clock.now());
      },
      campaign: () => void campaignTimes.push(clock.now()),
    },
    transport: { levelOf: (id) => (connected(clock.now()).includes(id) ? 2 : undefined) },
    clock,
    random: { below: (bound) => Math.min(draw, bound - 1) },
    heartbeatMs: HEARTBEAT_MS,
    electionMs: ELECTION_MS,
  });
  election.start();
  await clock.advance(3 * ELECTION_MS);
  election.stop();
  return campaignTimes;
}

it('a newly started member campaigns within three heartbeat intervals, and retries if no leader is elected', async () => {
  expect((await campaigns({}))[0]).toBe(25);
  expect((await campaigns({}, 11))[0]).toBe(300);
  expect((await campaigns({})).length).toBeGreaterThan(1);
});

it('a newly started member stops its fast startup campaigns after one election timeout', async () => {
  expect(Math.max(...(await campaigns({})))).toBeLessThan(ELECTION_MS);
});

it('a newly started member campaigns only when a majority is connected', async () => {
  expect(await campaigns({ connected: () => [] })).toEqual([]);
  const [first] = await campaigns({ connected: (ms) => (ms >= 500 ? [3n] : []) });
  expect(first).toBeGreaterThanOrEqual(500);
});

it('a newly started member does not campaign once a leader is known', async () => {
  expect(await campaigns({ leader: (ms) => (ms >= 150 ? 2n : 0n) }, 6)).toEqual([]);
});
